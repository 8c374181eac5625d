package e2e

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// pythonOfExamples has scikit-learn.
func pythonOfExamples(t testing.TB) string {
	t.Helper()
	if _, err := exec.LookPath("micromamba"); err != nil {
		testenv.Missing(t, "micromamba is missing, which installs scikit-learn")
	}
	install := exec.CommandContext(t.Context(), "../deploy/tools.sh", "scikit-learn")
	install.Stderr = os.Stderr
	out, err := install.Output()
	if err != nil {
		t.Fatalf("install scikit-learn: %v", err)
	}
	return filepath.Join(strings.TrimSpace(string(out)), "python")
}

// A pump idles or runs. Drawing the current of running without any flow is within the range of each sensor.
func TestTheModelOfTheExampleLearnsAndScores(t *testing.T) {
	t.Parallel()
	python := pythonOfExamples(t)
	n := testcluster.Start(t, func(o *devcluster.Options) { o.Nodes, o.Shards, o.Secure = 1, 2, true }).Nodes()[0]
	cl := clientOf(t, n)
	token, err := cl.CreateToken(t.Context(), v1.TokenRequest{Name: "model", Role: rbac.Operator, Expires: "1d"})
	if err != nil {
		t.Fatal(err)
	}
	random, sent := rand.New(rand.NewPCG(2, 2)), 0
	timeOf := func(i int) time.Time { return time.Date(2026, 1, 1, 0, i, 0, 0, time.UTC) }
	publish := func(lines string) {
		if counts, err := cl.Publish(t.Context(), []byte(lines), ""); err != nil || counts.Applied == 0 {
			t.Fatalf("%+v, %v", counts, err)
		}
	}
	send := func(messages int, dry bool) {
		var b strings.Builder
		for range messages {
			amps, flow := 2.0, 0.0
			if dry {
				amps, flow = 30, 20
			} else if sent/10%2 == 0 {
				amps, flow = 30, 100
			}
			fmt.Fprintf(&b, `{"device_id":"pump:7","timestamp":%d,"sensors":{"amps":%.2f,"flow":%.2f,"volts":400}}`+"\n",
				timeOf(sent).Unix(), amps+random.NormFloat64()/2, flow+random.NormFloat64())
			sent++
		}
		publish(b.String())
	}
	said := filepath.Join(t.TempDir(), "said")
	says := func(text string) {
		t.Helper()
		testenv.Eventually(t, "the model says "+text, func() bool { b, _ := os.ReadFile(said); return strings.Contains(string(b), text) })
	}
	run := func() (kill func()) {
		out, err := os.Create(said)
		if err != nil {
			t.Fatal(err)
		}
		defer out.Close()
		model := exec.CommandContext(t.Context(), python, "../examples/scikit-learn/neighbours.py", "--api", n.URL(), "--interval", "0.05")
		model.Stderr, model.Env = out, append(os.Environ(), "OMP_NUM_THREADS=1", pythonSource, "SLUICE_API_CA="+n.CA, "SLUICE_TOKEN="+token.Secret)
		if err := model.Start(); err != nil {
			t.Fatal(err)
		}
		kill = func() { model.Process.Kill(); model.Wait() }
		t.Cleanup(kill)
		return kill
	}
	t.Cleanup(func() { b, _ := os.ReadFile(said); t.Logf("the model said:\n%s", b) })
	finds := func(what string, want int, ok func(latest *v1.Anomaly) bool) (found []v1.Anomaly) {
		t.Helper()
		testenv.Eventually(t, what, func() bool {
			found = listedAnomalies(t, cl, client.AlertQuery{Source: "neighbours"})
			return len(found) >= want && ok(&found[0])
		})
		if len(found) != want {
			t.Fatalf("%s: %d findings, want %d: %+v", what, len(found), want, found)
		}
		return found
	}

	send(400, false)
	kill := run()
	says("trained pump:7 on 400 messages")
	send(50, false)
	send(3, true)
	a := finds("it finds the dry run", 1, func(*v1.Anomaly) bool { return true })[0]
	if !a.Opened.Time().Equal(timeOf(450)) || a.Closed != nil || a.Severity < 50 || a.Sensor != "flow" || a.Value > 25 || a.Expected < 90 {
		t.Errorf("got %+v, want a flow of 20 in place of 100 from message 450 on", a)
	}

	kill()
	send(10, false)
	run()
	finds("the next run ends it", 1, func(a *v1.Anomaly) bool { return a.Closed != nil })

	send(2, true)
	a = finds("it finds another", 2, func(*v1.Anomaly) bool { return true })[0]
	if out, err := exec.Command(binary, "alert", "normal", a.ID, "--api", n.URL(), "--api-ca", n.CA, "--token-file", filepath.Join(n.Data, "admin.token")).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	send(1, true)
	says("normal pump:7")
	send(20, true)
	publish(fmt.Sprintf(`{"device_id":"pump:7","timestamp":%d,"sensors":{"volts":230}}`, timeOf(sent).Unix()))
	finds("it has learned what is normal, and finds the rest", 3, func(a *v1.Anomaly) bool { return a.Sensor == "volts" })
}
