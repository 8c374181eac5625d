package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/alertmanagertest"
	"github.com/sluice-iot/sluice/internal/testing/smtptest"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

const notifySecret = "planted-secret-of-a-receiver"

// requestLog is an HTTP receiver that keeps the bodies it accepts.
type requestLog struct {
	*httptest.Server
	down   atomic.Bool
	mu     sync.Mutex
	bodies []string
}

func newRequestLog(t *testing.T) *requestLog {
	l := &requestLog{}
	l.Server = testenv.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil || l.down.Load() {
			http.Error(w, "no backend for "+r.URL.Path, http.StatusBadGateway)
			return
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		l.bodies = append(l.bodies, string(body))
		io.WriteString(w, "ok")
	}))
	return l
}

func (l *requestLog) has(parts ...string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(l.bodies, func(body string) bool {
		return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(body, part) })
	})
}

type managedAlert struct {
	Labels, Annotations map[string]string
	EndsAt              time.Time
}

// firingAt lists the unresolved alerts of an Alertmanager that match a filter.
func firingAt(t *testing.T, url, filter string) (list []managedAlert) {
	t.Helper()
	res, err := http.Get(url + "/api/v2/alerts?filter=" + filter)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if err := json.NewDecoder(res.Body).Decode(&list); err != nil {
		t.Fatal(err)
	}
	return list
}

// notifying is a cluster with one receiver of each type.
type notifying struct {
	*testing.T
	cluster      *devcluster.Cluster
	via          *devcluster.Node
	smtp         *smtptest.Server
	slack, hook  *requestLog
	alertmanager string
}

// run repeats an idempotent command until it succeeds, because leaders may change at any time.
func (n *notifying) run(command string, more ...string) (stdout string) {
	n.Helper()
	testenv.Eventually(n.T, "sluice "+command, func() bool {
		var stderr string
		var code int
		if stdout, stderr, code = try(n.T, slices.Concat(strings.Fields(command), more, []string{"--api", n.via.URL()})...); code != 0 {
			n.Log(stderr)
		}
		return code == 0
	})
	return stdout
}

func (n *notifying) mailsWith(text string) (mails []smtptest.Mail) {
	return slices.DeleteFunc(n.smtp.Mails(), func(m smtptest.Mail) bool { return !strings.Contains(m.Body, text) })
}

func (n *notifying) awaitMail(text string) {
	n.Helper()
	testenv.Eventually(n.T, "a mail with "+text, func() bool { return len(n.mailsWith(text)) > 0 })
}

// reportUntilMail sends the freezer's temperature twice a second.
func (n *notifying) reportUntilMail(temperature float64, text string) {
	n.Helper()
	cl := clientOf(n.T, n.via)
	testenv.Eventually(n.T, "a mail with "+text, func() bool {
		cl.Publish(n.Context(), fmt.Appendf(nil, `{"device_id":"freezer","sensors":{"temperature":%g}}`, temperature), "")
		return len(n.mailsWith(text)) > 0
	})
}

func (n *notifying) awaitFiring(filter string, count int) (list []managedAlert) {
	n.Helper()
	testenv.Eventually(n.T, fmt.Sprintf("Alertmanager has %d alerts with %s", count, filter), func() bool {
		list = firingAt(n.T, n.alertmanager, filter)
		return len(list) == count
	})
	return list
}

// awaitStatus waits until the status of a receiver passes a check.
func (n *notifying) awaitStatus(name string, ok func(*v1.ReceiverStatus) bool) (status *v1.ReceiverStatus) {
	n.Helper()
	cl := clientOf(n.T, n.via)
	testenv.Eventually(n.T, "the expected status of "+name, func() bool {
		list, _ := cl.Receivers(n.Context())
		i := slices.IndexFunc(list, func(r v1.Receiver) bool { return r.Name == name && r.Status != nil })
		if i >= 0 {
			status = list[i].Status
		}
		return i >= 0 && ok(status)
	})
	return status
}

// raise opens a finding and returns its id.
func (n *notifying) raise(device, cause string, minute int, severity float64) string {
	f := findingOf(device, minute, severity)
	f.Cause = cause
	return postFindings(n.T, clientOf(n.T, n.via), f)[0].ID
}

func TestNotifications(t *testing.T) {
	t.Parallel()
	n := &notifying{T: t, alertmanager: alertmanagertest.Start(t), slack: newRequestLog(t), hook: newRequestLog(t)}
	n.smtp = smtptest.Start(t, smtptest.Options{TLS: "starttls", Password: notifySecret})
	configured := newRequestLog(t)
	n.cluster = testcluster.Start(t, func(o *devcluster.Options) {
		o.Shards, o.Environ = 2, []string{"SLUICE_ALERTS_WEBHOOK_URL=" + configured.URL} // without a secret
	})
	n.via = n.cluster.Nodes()[0]
	n.configure()

	post(t, n.via, reading("freezer", 0, -18)+reading("office", 0, 20)+reading("lab", 0, 20))
	n.run("group add freezers freezer")
	n.run("rule set warm temperature>-15 --severity 80 --clear-after 1s")
	n.reportUntilMail(-12.5, "CRITICAL freezer: warm, temperature is -12.5")
	alert := n.awaitFiring("alertname%3Dwarm", 1)[0]
	if l := alert.Labels; l["device_id"] != "freezer" || l["severity"] != "critical" || l["groups"] != "freezers" {
		t.Errorf("Alertmanager has %+v", alert)
	}
	testenv.Eventually(t, "Slack and the configured webhook have the alert", func() bool { return n.slack.has("freezer: warm") && configured.has("health: warm") })
	wants(t, "ack", n.run("alert ack", alert.Labels["anomaly_id"]), "alerts acknowledged: 1")

	n.silences()
	n.failOver()

	n.reportUntilMail(-20, "RESOLVED freezer: warm")
	n.awaitFiring("alertname%3Dwarm", 0)
	wants(t, "the list", n.run("alert list --device freezer --json"), alert.Labels["anomaly_id"], `"acknowledged":{"by":`)
	if n.slack.has("office") || n.slack.has("lab") || len(n.mailsWith("brief")) > 0 {
		t.Error("an alert has bypassed its route or silence")
	}
	n.storm()
	n.noSecretIsWritten()
}

func (n *notifying) configure() {
	n.run("notify set mail ops --from sluice@example.com --to ops@example.com --interval 1s --username sluice",
		"--smtp", n.smtp.Addr, "--receiver-ca", fileWith(n.T, n.smtp.CA), "--password-file", fileWith(n.T, notifySecret+"\n"))
	n.run("notify set slack cold --interval 0s --to", n.slack.URL+"/services/"+notifySecret)
	n.run("notify set slack cold --interval 0s --group freezers --severity critical") // keeps the URL
	n.run("notify set alertmanager am --repeat 1s --to", n.alertmanager)
	n.run("notify set webhook tickets --max-alerts 1 --device office --to", n.hook.URL+"/"+notifySecret,
		"--template-file", fileWith(n.T, `{{range .Alerts}}{"state":"{{.Status}}","why":"{{.Cause}}"}{{end}}`))
	wants(n.T, "the test of mail", n.run("notify test ops"), "250 2.0.0 OK")
	wants(n.T, "the test of Slack", n.run("notify test cold"), "200 OK: ok")
	wants(n.T, "the test of Alertmanager", n.run("notify test am"), "200 OK")
	n.hook.down.Store(true)
	fails(n.T, n.via, "502 Bad Gateway: no backend for /(hidden)", "notify", "test", "tickets")
	fails(n.T, n.via, "not found", "notify", "test", "nobody")
	fails(n.T, n.via, "needs a device, group", "notify", "silence", "add", "--for", "1h")
}

// silences also leaves an alert that the failing webhook has not accepted.
func (n *notifying) silences() {
	silence := strings.Fields(succeeds(n.T, n.via, "notify", "silence", "add", "--device", "la*", "--for", "1h", "--comment", "rewiring"))[1]
	wants(n.T, "silences", n.run("notify silence list"), silence, "device la*", "rewiring")
	n.raise("lab", "lasting", 1, 90)
	n.run("alert normal", n.raise("lab", "brief", 2, 90))
	n.raise("office", `door "open"`, 1, 90)
	n.awaitMail(`office: door "open"`)
	if len(n.mailsWith("lasting")) > 0 {
		n.Error("a silenced alert was sent")
	}
	// A second silence takes over, and ends by itself.
	n.run("notify silence add --cause lasting --for 3s")
	n.run("notify silence add --cause brief --for 1h")
	succeeds(n.T, n.via, "notify", "silence", "delete", silence)
	n.awaitMail("CRITICAL lab: lasting")
}

// failOver kills the node that sends, while one receiver is behind.
func (n *notifying) failOver() {
	eventuallyPrints(n.T, n.via, "status", "notifications to receiver tickets are failing", "502 Bad Gateway")
	status := n.awaitStatus("tickets", func(s *v1.ReceiverStatus) bool { return s.Waiting == 1 && s.FailingSince != nil })
	nodes := n.cluster.Nodes()
	i := slices.IndexFunc(nodes, func(x *devcluster.Node) bool { return x.ID == status.Node })
	n.via = nodes[(i+1)%len(nodes)]
	if metric(n.T, nodes[i], "sluice_notify_failures_total") == 0 {
		n.Error("no failure was counted")
	}
	if err := nodes[i].Kill(); err != nil {
		n.Fatal(err)
	}
	n.hook.down.Store(false)
	testenv.Eventually(n.T, "the next leader delivers", func() bool { return n.hook.has(`{"state":"firing","why":"door \"open\""}`) })
	ends := n.awaitFiring("alertname%3Dwarm", 1)[0].EndsAt
	testenv.Eventually(n.T, "the next leader keeps the acknowledged alert alive", func() bool {
		a := n.awaitFiring("alertname%3Dwarm", 1)[0]
		return a.EndsAt.After(ends) && a.Annotations["acknowledged_by"] != ""
	})
	n.awaitStatus("tickets", func(s *v1.ReceiverStatus) bool {
		return s.Node != status.Node && s.Waiting == 0 && s.FailingSince == nil
	})
}

func (n *notifying) storm() {
	n.run("notify set mail ops --from sluice@example.com --to ops@example.com --interval 3s --username sluice", "--smtp", n.smtp.Addr, "--receiver-ca", fileWith(n.T, n.smtp.CA))
	n.run("notify set alertmanager am")
	findings := make([]v1.Finding, 1000)
	for i := range findings {
		findings[i] = findingOf([]string{"lab", "freezer"}[i%2], 10+i, 60)
		findings[i].Cause = "storm"
	}
	postFindings(n.T, clientOf(n.T, n.via), findings...)
	testenv.Eventually(n.T, "mails count every alert of the storm", func() bool {
		total := 0
		for _, m := range n.mailsWith("storm") {
			var firing int
			fmt.Sscanf(m.Subject, "[FIRING:%d", &firing)
			total += firing
		}
		return total >= len(findings)
	})
	if mails := len(n.mailsWith("storm")); mails > 4 { // two shards, and a repeat after a change of leader
		n.Errorf("the storm became %d mails", mails)
	}
	n.awaitFiring("alertname%3Dstorm", len(findings))
}

func (n *notifying) noSecretIsWritten() {
	said := n.run("notify list") + n.run("notify list --json") + n.run("audit export") + n.run("status")
	wants(n.T, "lists and the audit log", said, "put-receiver", "create-silence", "acknowledge", "group freezers, severity at least 75")
	for _, node := range n.cluster.Nodes() {
		said += logOf(n.T, node)
	}
	if strings.Contains(said, notifySecret) {
		n.Error("a list, the audit log or a log has a secret")
	}
	filepath.WalkDir(n.via.Data, func(path string, _ fs.DirEntry, _ error) error {
		if text, _ := os.ReadFile(path); strings.Contains(string(text), notifySecret) {
			n.Errorf("%s has a secret", path)
		}
		return nil
	})
}

func TestNotificationsSurviveResizeAndRestore(t *testing.T) {
	testcluster.Simulate(t, testNotificationsSurviveResizeAndRestore)
}

func testNotificationsSurviveResizeAndRestore(t *testing.T) {
	const oldSecret = "the secret of the old cluster"
	n := &notifying{T: t, hook: newRequestLog(t)}
	n.via = testcluster.Start(t, func(o *devcluster.Options) {
		o.Nodes, o.Shards, o.Environ = 1, 1, []string{"SLUICE_CLUSTER_SECRET=" + oldSecret}
	}).Nodes()[0]
	n.run("notify set webhook hook --to", n.hook.URL)
	post(t, n.via, reading("freezer", 0, -18)+reading("lab", 0, 20))
	acknowledged := n.raise("freezer", "acknowledged", 1, 90)
	testenv.Eventually(t, "the first alert is delivered", func() bool { return n.hook.has(acknowledged) })
	n.run("alert ack", acknowledged)
	n.run("notify silence add --cause silenced --for 1h")
	n.hook.down.Store(true)
	waiting, silenced := n.raise("lab", "waiting", 1, 90), n.raise("freezer", "silenced", 2, 90)
	succeeds(t, n.via, "shards", "resize", "2")
	repo := filepath.Join(t.TempDir(), "repo")
	n.run("backup create --unencrypted", repo)
	if err := n.via.Kill(); err != nil {
		t.Fatal(err)
	}

	n.hook.down.Store(false)
	n.via = standby(t, func(o *devcluster.Options) { o.Nodes, o.Shards, o.Environ = 1, 1, []string{"SLUICE_WAL_SEGMENT_MIB=4"} }).Nodes()[0]
	n.run("backup restore --unencrypted --nodes n0", repo, "--secret-file", fileWith(t, oldSecret))
	time.Sleep(time.Minute) // simulated
	if n.hook.has(waiting) {
		t.Error("the restored cluster notifies before it is resumed")
	}
	wants(t, "the hold", asAdmin(t, n.via, "cluster resume --confirm"), "\nreceiver ", "resumed")
	testenv.Eventually(t, "the restored cluster delivers", func() bool { return n.hook.has(waiting) })
	for a, err := range clientOf(t, n.via).Alerts(t.Context(), client.AlertQuery{}) {
		if err != nil || (a.Acknowledged != nil) != (a.ID == acknowledged) {
			t.Errorf("listed %+v, %v", a, err)
		}
	}
	n.run("device delete freezer")
	testenv.Eventually(t, "the alert of the deleted device resolves", func() bool { return n.hook.has(acknowledged, `"status":"resolved"`) })
	if n.hook.has(silenced) {
		t.Error("the silence was lost")
	}
}

// consoleNotifications leaves no receiver, silence or open anomaly.
func consoleNotifications(t *testing.T, cc *consoleCluster) {
	good, bad := newRequestLog(t), newRequestLog(t)
	bad.down.Store(true)
	for name, url := range map[string]string{"on-call": good.URL, "tickets": bad.URL} {
		req := v1.ReceiverRequest{ReceiverSettings: v1.ReceiverSettings{Type: v1.ReceiverSlack, Interval: "0s"}, ReceiverSecrets: v1.ReceiverSecrets{URL: url + "/" + notifySecret}}
		if _, err := cc.admin.PutReceiver(t.Context(), name, req); err != nil {
			t.Fatal(err)
		}
		defer cc.admin.RemoveReceiver(t.Context(), name)
	}
	post(t, cc.Nodes()[0], reading("notifier", 0, 20))
	finding := postFindings(t, cc.admin, findingOf("notifier", 1, 90))[0]
	defer cc.admin.MarkAlertsNormal(t.Context(), client.AlertQuery{}, v1.NormalRequest{IDs: []string{finding.ID}})
	cc.browse(t, "notifications.mjs", nil)
	if !good.has("test notification") {
		t.Error("the test button sent nothing")
	}
}
