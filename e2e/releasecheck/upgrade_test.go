package releasecheck

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
)

// restartStep is the step of testdata/upgrade.sh before which the nodes get their target binary.
const restartStep = "restart"

// compareUpgrade starts two clusters with the earlier release, and upgrades one of them.
func compareUpgrade(t *testing.T, before, after release) map[string]string {
	began := time.Now()
	server := pgtest.Start(t, pgtest.Options{})
	start := func(target string) *installation {
		database := server.Database(t)
		in := install(t, devcluster.Options{Binary: before.binary, Secure: true, Database: database}, began)
		in.target = target
		in.environ = append(in.environ, "TARGET="+target, "DATABASE="+database, "CURL_CA_BUNDLE="+in.node.CA,
			"WEBHOOK="+startWebhook(t, filepath.Join(in.dir, "notifications")), "DATA="+in.node.Data)
		token := in.run(t.Context(), `SLUICE_TOKEN=$(cat "$DATA/admin.token") "$BINARY" token create operator --role admin`)
		if token.code != 0 {
			t.Fatal(token.stderr)
		}
		in.environ = append(in.environ, "SLUICE_TOKEN="+strings.TrimSpace(token.stdout))
		return in
	}
	return runScenario(t, "testdata/upgrade.sh", start(before.binary), start(after.binary), began)
}

// restart replaces both the node and the command line.
func (in *installation) restart(t *testing.T) {
	must(t, in.node.Terminate())
	in.node.Cmd[0] = in.target
	in.environ = append(in.environ, "BINARY="+in.target)
	must(t, in.node.Start())
	in.awaitReady(t)
}

// startWebhook returns the URL of a server that appends the body of each request to a file.
func startWebhook(t *testing.T, path string) string {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	must(t, err)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err == nil {
			_, err = file.Write(body)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	}))
	t.Cleanup(func() {
		server.Close()
		file.Close()
	})
	return server.URL
}
