package e2e

import (
	"crypto/tls"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/internal/testing/tlstest"
)

// TestNodesSpeakTLSWithEachOther: everything that happens in a cluster, a fail-over among it,
// goes over encrypted connections, and a node without a certificate is not heard.
func TestNodesSpeakTLSWithEachOther(t *testing.T) {
	t.Parallel()
	ca := tlstest.New(t)
	ca.Issue("n0", 2, "", "n1", "n2")
	ca.Issue("reader", 3, "")
	secure := []string{"SLUICE_CLUSTER_TLS_CERT=" + ca.Path("n0.pem"), "SLUICE_CLUSTER_TLS_KEY=" + ca.Path("n0.key"), "SLUICE_CLUSTER_TLS_CA=" + ca.Path("ca.pem")}
	c := testcluster.Start(t, func(o *devcluster.Options) { o.Shards, o.Environ = 6, append(o.Environ, secure...) })
	fleet, stop := publish(t, c)
	first, last := c.Nodes()[0], c.Nodes()[2]
	if err := first.Kill(); err != nil {
		t.Fatal(err)
	}
	if err := first.Start(); err != nil {
		t.Fatal(err)
	}
	everybodyVotes(t, first)
	stop()
	judge(t, c, fleet)

	config, err := os.ReadFile(filepath.Join(filepath.Dir(first.Data), first.ID+".yaml"))
	if err != nil {
		t.Fatal(err)
	}
	listen := regexp.MustCompile(`(?s)cluster:.*?listen: ([0-9.:]+)`).FindSubmatch(config)
	if listen == nil {
		t.Fatalf("no cluster.listen in %s", config)
	}
	trusting := ca.Client("n0")
	trusting.ServerName = "n0"
	nc, err := tls.Dial("tcp", string(listen[1]), trusting)
	if err != nil {
		t.Fatalf("the port between nodes does not speak TLS: %v", err)
	}
	_ = nc.Close()

	if err := last.Terminate(); err != nil {
		t.Fatal(err)
	}
	serveHTTPS(t, last, append(secure, "SLUICE_HTTP_TLS_CERT="+ca.Path("n0.pem"), "SLUICE_HTTP_TLS_KEY="+ca.Path("n0.key"),
		"SLUICE_HTTP_TLS_CLIENT_CA="+ca.Path("ca.pem"), "SLUICE_HTTP_TLS_CLIENT_AUTH=required"))
	ask := func(args ...string) string {
		out, _ := testcluster.Command(t, append([]string{"status", "--api", "https://" + last.HTTP}, args...)...).CombinedOutput() // the text says it
		return string(out)
	}
	known := []string{"--api-ca", ca.Path("ca.pem")}
	testenv.Eventually(t, "the node answers over HTTPS", func() bool {
		return strings.Contains(ask(append(known, "--api-cert", ca.Path("reader.pem"), "--api-key", ca.Path("reader.key"))...), "n2")
	})
	if out := ask(known...); !strings.Contains(out, "--api-cert") {
		t.Errorf("without a certificate: %s", out)
	}
	if out := ask(); !strings.Contains(out, "--api-ca") {
		t.Errorf("without the authority: %s", out)
	}
}

// serveHTTPS runs a node with more environment until the test ends.
func serveHTTPS(t *testing.T, n *devcluster.Node, environ []string) {
	t.Helper()
	cmd := exec.Command(n.Cmd[0], n.Cmd[1:]...)
	cmd.Env = append(os.Environ(), environ...)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := cmd.Process.Kill(); err != nil {
			t.Error(err)
		}
		_ = cmd.Wait() // it was killed
	})
}
