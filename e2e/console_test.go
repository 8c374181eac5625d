package e2e

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/jobspec"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/api/v1/targetspec"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// TestConsole uses the pages in a real Chromium. With CONSOLE_SCREENSHOTS=DIR it keeps pictures of them.
func TestConsole(t *testing.T) {
	t.Parallel()
	cc := startConsole(t)
	t.Run("frame", func(t *testing.T) { consoleFrame(t, cc) })
	t.Run("devices", func(t *testing.T) { consoleDevices(t, cc) })
	t.Run("notifications", func(t *testing.T) { consoleNotifications(t, cc) })
	t.Run("settings", func(t *testing.T) { consoleSettings(t, cc) })
	t.Run("failure", func(t *testing.T) { consoleFailure(t, cc) }) // the last: it kills a node
}

// TestConsoleWithADatabaseOverTLS is how it is installed for production.
func TestConsoleWithADatabaseOverTLS(t *testing.T) {
	t.Parallel()
	url := pgtest.Start(t, pgtest.Options{FromTemplate: true}).Database(t)
	cc := startConsole(t, func(o *devcluster.Options) { o.Nodes, o.Database, o.Secure = 1, url, true })
	f := newShownFleet(t, cc)
	awaitFlushed(t, cc.Cluster)
	f.bandIsTheShards()
	f.findings()
	testenv.Eventually(t, "the status has the size of the database", func() bool {
		st, err := cc.admin.Status(t.Context())
		return err == nil && st.Storage.Bytes != nil && *st.Storage.Bytes > 1<<20
	})
	cc.browse(t, "production.mjs", nil)
}

// consoleCluster is one that a browser looks at.
type consoleCluster struct {
	*devcluster.Cluster
	admin  *client.Client
	tokens map[string]string // by name; those of viewer, operator and admin have that role
}

// startConsole starts a cluster that lets nobody in without a token.
func startConsole(t *testing.T, change ...func(*devcluster.Options)) *consoleCluster {
	t.Helper()
	chromium(t)
	cc := &consoleCluster{tokens: map[string]string{}}
	cc.Cluster = testcluster.Start(t, append(change, func(o *devcluster.Options) { o.Shards, o.Environ = 2, []string{"SLUICE_HTTP_AUTH_ANONYMOUS=none"} })...)
	cc.admin = clientOf(t, cc.Nodes()[0])
	for name, role := range map[string]rbac.Role{"viewer": rbac.Viewer, "operator": rbac.Operator, "admin": rbac.Admin, "leaver": rbac.Viewer} {
		made, err := cc.admin.CreateToken(t.Context(), v1.TokenRequest{Name: name, Role: role, Expires: "1d"})
		if err != nil {
			t.Fatal(err)
		}
		cc.tokens[name] = made.Secret
	}
	return cc
}

// chromium is the browser; the test is skipped without it.
func chromium(t *testing.T) string {
	t.Helper()
	path, err := exec.LookPath(cmp.Or(os.Getenv("CONSOLE_CHROMIUM"), "chromium"))
	if err == nil {
		_, err = os.Stat("testdata/console/node_modules/playwright-core")
	}
	if err != nil {
		testenv.Missing(t, "%v: make test-deps installs it", err)
	}
	return path
}

// browse runs a script of testdata/console. serve does what the script asks for.
func (cc *consoleCluster) browse(t *testing.T, script string, serve func(request string)) {
	t.Helper()
	var urls []string
	for _, n := range cc.Nodes() {
		urls = append(urls, n.URL())
	}
	tokens, _ := json.Marshal(cc.tokens)
	cmd := exec.CommandContext(t.Context(), "node", script)
	cmd.Dir = "testdata/console"
	cmd.Env = append(os.Environ(), "CONSOLE_CHROMIUM="+chromium(t), "CONSOLE_URLS="+strings.Join(urls, ","), "CONSOLE_TOKENS="+string(tokens))
	in, _ := cmd.StdinPipe()
	out, _ := cmd.StdoutPipe()
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	for lines := bufio.NewScanner(out); lines.Scan(); {
		t.Log(lines.Text())
		if request, ok := strings.CutPrefix(lines.Text(), "ask: "); ok {
			serve(request)
			io.WriteString(in, "done\n")
		}
	}
	in.Close()
	if err := cmd.Wait(); err != nil {
		t.Errorf("%s: %v", script, err)
	}
}

func consoleFrame(t *testing.T, cc *consoleCluster) {
	pumps := seedConsole(t, cc)
	ctx, stop := context.WithCancel(t.Context())
	var publishing sync.WaitGroup
	defer publishing.Wait()
	defer stop()
	cc.browse(t, "frame.mjs", func(request string) {
		switch request {
		case "publish":
			publishing.Go(func() {
				for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
					cc.admin.Publish(ctx, []byte(`{"device_id":"newcomer","sensors":{"t":1}}`), "") // the page is to show them
				}
			})
		case "revoke":
			stop()
			if err := cc.admin.RevokeToken(t.Context(), "leaver"); err != nil {
				t.Fatal(err)
			}
		case "work":
			for _, pump := range pumps[:5] {
				reportJob(t, cc, pump, `{"status":"SUCCEEDED"}`)
			}
			reportJob(t, cc, pumps[5], `{"status":"FAILED","statusDetails":{"valve":"<b>stuck</b>"}}`)
		}
	})
	if d, err := cc.admin.Device(t.Context(), "boiler-2"); err != nil || len(d.Latest) != 1 || d.Latest[0].Value != 61.5 {
		t.Errorf("after the replay: %+v, %v", d, err)
	}
}

// seedConsole leaves devices with a job, and messages in quarantine.
func seedConsole(t *testing.T, cc *consoleCluster) (pumps []string) {
	lines := "{\"device_id\":\"boiler-2\",\"sensors\":\"<img src=x onerror=alert(1)>\u202e\"}\n\xff\xfe\x00\x01 not text\n" +
		`{"device_id":"meter-9","timestamp":"yesterday","sensors":{"power":1.5}}` + "\n" + strings.Repeat("long", 300) + "\n"
	for i := range 12 {
		pumps = append(pumps, fmt.Sprintf("pump-%d", i+1))
		lines += fmt.Sprintf(`{"device_id":%q,"sensors":{"pressure":%d}}`+"\n", pumps[i], i)
	}
	if counts, err := cc.admin.Publish(t.Context(), []byte(lines), ""); err != nil || counts.Quarantined != 4 {
		t.Fatalf("%+v, %v", counts, err)
	}
	spec := jobspec.Spec{ID: "calibrate", Description: "Calibrate the pressure sensors", Targets: targetspec.Set{IDs: pumps}, Document: []byte(`{"operation":"calibrate"}`)}
	if _, err := cc.admin.CreateJob(t.Context(), spec); err != nil {
		t.Fatal(err)
	}
	return pumps
}

// reportJob says as a device how its job has ended.
func reportJob(t *testing.T, cc *consoleCluster, device, report string) {
	t.Helper()
	testenv.Eventually(t, device+" has reported", func() bool {
		req, _ := http.NewRequest(http.MethodPost, cc.Nodes()[0].URL()+"/things/"+device+"/jobs/calibrate", strings.NewReader(report))
		req.Header.Set("Authorization", "Bearer "+cc.tokens["operator"])
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		return res.StatusCode == http.StatusOK || res.StatusCode == http.StatusConflict // the try before has counted
	})
}

func consoleFailure(t *testing.T, cc *consoleCluster) {
	n := cc.Nodes()[2]
	cc.browse(t, "failure.mjs", func(request string) {
		if err := map[string]func() error{"kill": n.Kill, "start": n.Start}[request](); err != nil {
			t.Fatal(err)
		}
	})
}
