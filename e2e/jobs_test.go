package e2e

import (
	"crypto/x509"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/internal/testing/tlstest"
)

// TestJobs goes the ways of docs/guides/jobs.md on one cluster, whose devices have to log in.
func TestJobs(t *testing.T) {
	t.Parallel()
	ca, aws := tlstest.New(t), tlstest.New(t)
	c, ports := secured(t, ca, "SLUICE_HTTP_AUTH_ANONYMOUS=none")
	f := &jobFleet{nodes: c.Nodes(), tokens: map[string]string{}}
	f.flags = []string{"--token-file", filepath.Join(f.nodes[0].Data, "admin.token"), "--api", "http://" + f.nodes[0].HTTP}
	aws.IssueAs("thing", func(x *x509.Certificate) { x.Subject.CommonName = "AWS IoT Certificate" })
	f.sluice(t, "device", "register", "lamp", "--certificate", aws.Path("thing.pem"))
	for _, id := range []string{"pump-1", "pump-2", "pump-3", "gateway"} {
		var made v1.Registered
		if err := json.Unmarshal([]byte(f.sluice(t, "device", "register", id, "--token", "--json")), &made); err != nil {
			t.Fatal(err)
		}
		f.tokens[id] = made.Token
	}
	f.sluice(t, "device", "logins", "required", "--force")
	testenv.Eventually(t, "all nodes want credentials", func() bool {
		return !slices.ContainsFunc(ports, func(port string) bool {
			return publishes(t, port, "--cafile", ca.Path("ca.pem"), "-i", "app", "-t", "devices/a/telemetry") == ""
		})
	})

	t.Run("DeviceSDKsOfAWS", func(t *testing.T) {
		requireAWSSDKs(t)
		args := []string{"jobs.mjs", ca.Path("ca.pem"), aws.Path("thing.pem"), aws.Path("thing.key"), ports[0], ports[1], "lamp", binary}
		cmd := exec.CommandContext(t.Context(), "node", append(args, f.flags...)...)
		cmd.Dir = "testdata/aws"
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
	})
	t.Run("AFileOfAWSAndDevicesOverHTTP", f.fileOfAWS)
	t.Run("OnlyItsOwnUnlessAPolicySaysMore", f.rights)
	t.Run("TimersStagesAndConfirmation", f.timers)
}

type jobFleet struct {
	nodes  []*devcluster.Node
	flags  []string
	tokens map[string]string
}

func (f *jobFleet) sluice(t *testing.T, args ...string) string {
	t.Helper()
	stdout, stderr, code := try(t, append(args, f.flags...)...)
	if code != 0 {
		t.Fatalf("sluice %s: exit code %d, %s%s", strings.Join(args, " "), code, stderr, stdout)
	}
	return stdout
}

func (f *jobFleet) refuses(t *testing.T, want string, args ...string) {
	t.Helper()
	if _, stderr, code := try(t, append(args, f.flags...)...); code != 1 || !strings.Contains(stderr, want) {
		t.Errorf("sluice %s: exit code %d, %q, want %q", strings.Join(args, " "), code, stderr, want)
	}
}

func (f *jobFleet) shows(t *testing.T, job, want string) {
	t.Helper()
	testenv.Eventually(t, job+" shows "+want, func() bool { return strings.Contains(f.sluice(t, "job", "show", job), want) })
}

// ask sends the request of a device, and returns the status, the kind of error and the body.
func (f *jobFleet) ask(t *testing.T, who, method, path, body string) string {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, "http://"+f.nodes[2].HTTP+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	if who != "" {
		r.Header.Set("Authorization", "Bearer "+f.tokens[who])
	}
	res, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	answer, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return res.Status + " " + res.Header.Get("X-Amzn-Errortype") + " " + string(answer)
}

func writtenFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func (f *jobFleet) fileOfAWS(t *testing.T) {
	for _, id := range []string{"pump-1", "pump-2"} {
		f.sluice(t, "device", "attributes", "set", id, "fleet.group=pumps")
	}
	file := writtenFile(t, `{"jobId":"fw-12","targets":["arn:aws:iot:eu-west-1:123456789012:thinggroup/pumps"],"targetSelection":"CONTINUOUS",
		"document":"{\"url\":\"https://h.example/?a=1&b=2\"}","timeoutConfig":{"inProgressTimeoutInMinutes":60},
		"abortConfig":{"criteriaList":[{"action":"CANCEL","failureType":"FAILED","minNumberOfExecutedThings":2,"thresholdPercentage":50}]}}`)
	wants(t, "create", f.sluice(t, "job", "create", "--file", file), "IN_PROGRESS", "0 % of 2 devices", "group pumps (continuous)")
	f.sluice(t, "job", "create", "--file", file)
	f.refuses(t, "another job has this id", "job", "create", "--file", file, "--rate", "5")
	f.sluice(t, "device", "attributes", "set", "pump-3", "fleet.group=pumps")
	f.shows(t, "fw-12", "executions   3 queued")

	wants(t, "pause", f.sluice(t, "job", "pause", "fw-12", "--reason", "hotline"), "PAUSED: hotline", "3 held")
	wants(t, "paused", f.ask(t, "pump-1", "GET", "/things/pump-1/jobs", ""), "200", `"queuedJobs":[]`)
	f.sluice(t, "job", "resume", "fw-12")
	wants(t, "start-next", f.ask(t, "pump-1", "PUT", "/things/pump-1/jobs/%24next", "{}"), "200", `"status":"IN_PROGRESS"`, `"jobDocument":"{\"url\":\"https://h.example/?a=1&b=2\"}"`)
	wants(t, "behind", f.sluice(t, "job", "create", "reboot", "--device", "pump-1", "--document", "{}"), "1 queued behind job fw-12; longest wait on pump-1, where that job has been IN_PROGRESS", "times out at")
	wants(t, "the queue of a device", f.sluice(t, "job", "list", "--device", "pump-1"), "waiting for job fw-12")
	wants(t, "a stale version", f.ask(t, "pump-1", "POST", "/things/pump-1/jobs/fw-12", `{"status":"FAILED","expectedVersion":1}`), "409", "InvalidStateTransitionException", "VersionMismatch")
	wants(t, "no JSON", f.ask(t, "pump-1", "POST", "/things/pump-1/jobs/fw-12", `{`), "400", "InvalidRequestException")
	wants(t, "no job", f.ask(t, "pump-1", "GET", "/things/pump-1/jobs/none", ""), "404", "ResourceNotFoundException")
	wants(t, "failed", f.ask(t, "pump-1", "POST", "/things/pump-1/jobs/fw-12", `{"status":"FAILED","statusDetails":{"why":"disk full"}}`), "200")
	wants(t, "succeeded", f.ask(t, "pump-2", "POST", "/things/pump-2/jobs/fw-12", `{"status":"SUCCEEDED"}`), "200")
	f.refuses(t, "did not succeed on 1 devices", "job", "show", "fw-12", "--wait", "2m")
	wants(t, "list", f.sluice(t, "job", "list"), "CANCELED", "aborted: 1 of 2 executions ended as FAILED")
	wants(t, "executions", f.sluice(t, "job", "executions", "fw-12", "--status", "failed"), "pump-1", "why=disk full")
	wants(t, "what has ended", f.ask(t, "pump-3", "GET", "/things/pump-3/jobs/fw-12?includeJobDocument=false", ""), `"status":"CANCELED"}`)
	f.refuses(t, "are still running", "job", "delete", "reboot")
	f.sluice(t, "job", "delete", "fw-12")
	f.refuses(t, "not found", "job", "show", "fw-12")
	testenv.Eventually(t, "the acts are in the audit log", func() bool {
		log := f.sluice(t, "audit", "list")
		return strings.Contains(log, "create-job") && strings.Contains(log, "pause-job") && strings.Contains(log, "delete-job")
	})
}

func (f *jobFleet) rights(t *testing.T) {
	f.sluice(t, "job", "create", "own", "--device", "pump-2", "--document", "{}")
	wants(t, "nobody", f.ask(t, "", "GET", "/things/pump-2/jobs", ""), "401")
	for _, r := range [][2]string{{"GET", ""}, {"GET", "/own"}, {"PUT", "/$next"}, {"POST", "/own"}} {
		wants(t, "another device", f.ask(t, "gateway", r[0], "/things/pump-2/jobs"+r[1], `{"status":"FAILED"}`), "403")
	}
	wants(t, "the routes of operators", f.ask(t, "pump-2", "POST", "/api/v1/jobs/own/cancel", ""), "401")
	f.sluice(t, "policy", "set", "gateway", writtenFile(t, `rules: [{for: {identity: gateway}, allow: [publish, subscribe], topics: "$aws/things/pump-2/jobs/#"}]`))
	wants(t, "with a policy", f.ask(t, "gateway", "POST", "/things/pump-2/jobs/own", `{"status":"SUCCEEDED"}`), "200")
	wants(t, "beyond it", f.ask(t, "gateway", "GET", "/things/pump-3/jobs", ""), "403")
	f.sluice(t, "job", "show", "own", "--wait", "2m")
}

func (f *jobFleet) timers(t *testing.T) {
	f.sluice(t, "job", "create", "short", "--device", "pump-3", "--document", "{}", "--timeout", "1s", "--retries", "1")
	f.ask(t, "pump-3", "PUT", "/things/pump-3/jobs/$next", "")
	testenv.Eventually(t, "it is queued again", func() bool { return strings.Contains(f.sluice(t, "job", "executions", "short"), "before: TIMED_OUT") })
	wants(t, "cancel", f.sluice(t, "job", "cancel", "short", "--device", "pump-3"), "COMPLETED", "1 canceled")

	wants(t, "stage", f.sluice(t, "job", "create", "staged", "--where", `id like "pump-*"`, "--document", "{}", "--stage", "1", "--confirm", "firmware_version=2"),
		"2 waiting, 1 queued", "until the job is advanced")
	wants(t, "advance", f.sluice(t, "job", "advance", "staged"), "3 queued")
	f.ask(t, "pump-3", "POST", "/things/pump-3/jobs/staged", `{"status":"SUCCEEDED"}`)
	f.shows(t, "staged", "1 confirming")
	wants(t, "telemetry", f.ask(t, "pump-3", "POST", "/topics/devices%2Fpump-3%2Ftelemetry", `{"sensors":{"t":1},"metadata":{"firmware_version":"2"}}`), "200")
	f.shows(t, "staged", "2 queued, 1 succeeded")
	f.sluice(t, "device", "delete", "pump-2")
	f.shows(t, "staged", "1 queued, 1 succeeded")
	wants(t, "later", f.sluice(t, "job", "create", "later", "--group", "pumps", "--document", "{}", "--start", "2d", "--window", "0 3 * * */2h", "--tz", "Europe/Berlin"),
		"SCHEDULED", "2 devices are waiting for the next window")
}
