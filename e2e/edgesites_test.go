package e2e

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/dev/devedge"
	"github.com/sluice-iot/sluice/internal/edge/identity"
	"github.com/sluice-iot/sluice/internal/features/sites"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/internal/testing/sitesim"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/telemetry"
)

// siteRig is a cluster without device logins or policies, and the site p1 with a simulated gateway.
type siteRig struct {
	testing.TB
	cluster *devcluster.Cluster
	node    *devcluster.Node // that api uses
	api     *client.Client
	gateway *sitesim.Gateway
}

func newSiteRig(t testing.TB) *siteRig {
	r := &siteRig{TB: t, cluster: testcluster.Start(t, func(o *devcluster.Options) { o.Edge = true })}
	r.use(r.cluster.Nodes()[0])
	r.enroll("create", "p1", "--devices", "p1-*")
	return r
}

func (r *siteRig) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *siteRig) refused(err error, want string) {
	r.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		r.Fatalf("got %v, want an error with %q", err, want)
	}
}

func (r *siteRig) use(n *devcluster.Node) {
	cl, err := n.Client()
	r.must(err)
	r.Cleanup(func() { cl.Close() })
	r.node, r.api = n, cl
}

func (r *siteRig) edge(args ...string) string {
	r.Helper()
	out, err := testcluster.Command(r, slices.Concat([]string{"gateway"}, args, []string{"--api", r.node.URL()})...).CombinedOutput()
	if err != nil {
		r.Fatalf("sluice gateway %v: %v\n%s", args, err, out)
	}
	return string(out)
}

// enroll replaces the gateway with the code of a command, which must work only once.
func (r *siteRig) enroll(args ...string) {
	r.Helper()
	var e v1.SiteEnrollment
	r.must(json.Unmarshal([]byte(r.edge(append(args, "--json")...)), &e))
	var err error
	r.gateway, err = sitesim.Enroll(r.Context(), e, r.cluster.EdgeCA())
	r.must(err)
	_, err = sitesim.Enroll(r.Context(), e, r.cluster.EdgeCA())
	r.refused(err, "already used")
}

// connect retries like an agent, until the status and the messages are acknowledged.
func (r *siteRig) connect(n *devcluster.Node, status edgeproto.Status, messages ...telemetry.Message) (c *sitesim.Conn) {
	r.Helper()
	testenv.Eventually(r, "the site connects", func() error {
		var err error
		if c, err = r.gateway.Dial(r.Context(), n.Shared); err == nil {
			err = cmp.Or(c.Report(status), c.Send(messages...))
		}
		return err
	}, 2*time.Minute)
	r.must(c.SetDeadline(time.Now().Add(5 * time.Minute)))
	return c
}

func (r *siteRig) awaitAlerts(want ...string) {
	r.Helper()
	testenv.Eventually(r, fmt.Sprint("the alerts are ", want), func() bool {
		var got []string
		for a, err := range r.api.Alerts(r.Context(), client.AlertQuery{Source: sites.Source}) {
			if err != nil {
				return false
			}
			got = append(got, map[bool]string{true: "closed "}[a.Closed != nil]+a.Cause)
		}
		slices.Sort(got)
		return slices.Equal(got, want)
	}, 2*time.Minute)
}

// watcher returns the node that exports a line of the site's metrics.
func (r *siteRig) watcher(line string) *devcluster.Node {
	r.Helper()
	i := -1
	testenv.Eventually(r, "a node exports "+line, func() bool {
		i = slices.IndexFunc(r.cluster.Nodes(), func(n *devcluster.Node) bool {
			if !n.Running() {
				return false
			}
			cl, err := n.Client()
			r.must(err)
			defer cl.Close()
			text, _ := cl.Metrics(r.Context())
			return strings.Contains(string(text), line)
		})
		return i >= 0
	}, 2*time.Minute)
	return r.cluster.Nodes()[i]
}

func TestEdgeSiteFromEnrollmentToDeletion(t *testing.T) {
	testcluster.Simulate(t, testEdgeSiteFromEnrollmentToDeletion)
}

func testEdgeSiteFromEnrollmentToDeletion(t *testing.T) {
	r := newSiteRig(t)
	r.speaksOnlyForItsDevices(t)
	r.needsItsCurrentCertificate(t)
	r.outageIsOneAlert()
}

func (r *siteRig) speaksOnlyForItsDevices(t *testing.T) {
	subscriber := dialMQTT(t, r.node, mqttOptions{id: "app"})
	subscriber.subscribe("devices/+/telemetry", 1)
	own := telemetry.Message{Device: "p1-a", Time: time.Now().UnixMicro(), Received: 1, NoTime: true, ClockUnset: true, Readings: []telemetry.Reading{{Sensor: "t", Value: telemetry.FloatValue(21.5)}}}
	foreign, empty := own, telemetry.Message{Received: 2, Reason: "empty payload"}
	foreign.Device = "p2-a"
	var c *sitesim.Conn
	for _, n := range r.cluster.Nodes() {
		c = r.connect(n, edgeproto.Status{}, foreign, empty, own)
	}
	testenv.Eventually(r, "the subscriber has the reading", func() bool { return strings.Contains(fmt.Sprint(subscriber.received()), `"t":21.5`) }, 2*time.Minute)
	r.refused(c.Publish("$aws/things/p2-a/shadow/get", struct{}{}), "0x87")
	r.refused(c.Publish(edgeproto.TopicAlert, edgeproto.Alert{Anomaly: telemetry.Anomaly{Device: "p2-a"}}), "does not belong")
	r.refused(c.Publish(edgeproto.TopicBatch, 0), "invalid batch")
	r.refused(c.Send(own), "invalid batch") // the history is lost
	c = r.connect(r.node, edgeproto.Status{})
	r.must(r.api.PutPolicy(r.Context(), "p", []byte("rules: [{deny: publish, topics: '"+edgeproto.TopicBatch+"'}]")))
	r.refused(c.Send(own), "0x87")
	r.must(r.api.RemovePolicy(r.Context(), "p"))
	r.refused(c.Send(own), "another batch")
	ids := map[string][]string{}
	for q, err := range r.api.Quarantine(r.Context(), client.ListQuery{}) {
		r.must(err)
		ids[q.Device] = append(ids[q.Device], q.ID)
	}
	if got := fmt.Sprint(subscriber.received()); len(ids[""]) != 1 || len(ids["p2-a"]) != 1 || strings.Contains(got, "p2-a") {
		t.Fatalf("the quarantine has %v, the subscriber %s", ids, got)
	}
	_, err := r.api.Replay(r.Context(), ids["p2-a"][0], nil)
	r.must(err)
	r.edge("set", "p1", "--devices", "p1-*,p3-a")
	foreign.Device = "p3-a"
	r.connect(r.node, edgeproto.Status{}, foreign)
	for _, id := range []string{"p1-a", "p2-a", "p3-a"} {
		sameReadings(t, r.node, id, map[point]float64{{own.Time, "t"}: 21.5})
	}
}

func (r *siteRig) needsItsCurrentCertificate(t *testing.T) {
	if _, err := tryMQTT(t, r.node, mqttOptions{id: "p1", clean: true}); err == nil {
		t.Fatal("a client without a certificate has the site's client ID")
	}
	stranger, err := (&sitesim.Gateway{Site: "other", TLS: r.gateway.TLS}).Dial(r.Context(), r.node.Shared)
	r.must(err)
	r.refused(stranger.Report(edgeproto.Status{}), "not an edge site")
	c := r.connect(r.node, edgeproto.Status{})
	succeeds(t, r.node, "device", "suspend", "p1")
	r.refused(c.AwaitEnd(), "disconnected")
	succeeds(t, r.node, "device", "activate", "p1")

	replace := func(args ...string) {
		old := r.gateway
		r.enroll(args...)
		c = r.connect(r.node, edgeproto.Status{})
		_, err := old.Dial(r.Context(), r.node.Shared)
		r.refused(err, "revoked or replaced")
	}
	replace("code", "p1")
	r.edge("delete", "p1")
	r.refused(c.AwaitEnd(), "disconnected")
	_, err = r.api.Site(r.Context(), "p1")
	r.refused(err, "not found")
	_, err = r.api.SetDeviceLogins(r.Context(), "required", true)
	r.must(err)
	replace("create", "p1", "--devices", "p1-*")
}

// outageIsOneAlert kills the node that both serves and watches the site.
func (r *siteRig) outageIsOneAlert() {
	var notified syncBuffer
	hook := testenv.NewServer(r, http.HandlerFunc(func(_ http.ResponseWriter, req *http.Request) { io.Copy(&notified, req.Body) }))
	_, err := r.api.PutReceiver(r.Context(), "ops", v1.ReceiverRequest{ReceiverSettings: v1.ReceiverSettings{Type: "webhook"}, ReceiverSecrets: v1.ReceiverSecrets{URL: hook.URL}})
	r.must(err)
	victim, nodes := r.watcher(`sluice_site_online{site="p1"}`), r.cluster.Nodes()
	r.use(nodes[(slices.Index(nodes, victim)+1)%len(nodes)])
	status := edgeproto.Status{Version: "1.2.3", Backlog: 4711, Dropped: 3, Problems: []string{"modbus: timeout"}}
	for _, status.Instance = range []string{"a", "b", "a"} {
		r.connect(victim, status)
	}
	r.awaitAlerts("site_cloned", "site_data_loss")
	r.must(victim.Kill())
	offlineAfter := func(d string) {
		testenv.Eventually(r, "the setting is changed", func() error {
			_, err := r.api.UpdateSite(r.Context(), "p1", v1.SiteSettings{OfflineAfter: d})
			return err
		}, 2*time.Minute)
	}
	offlineAfter("1s")
	r.awaitAlerts("site_cloned", "site_data_loss", "site_offline")
	testenv.Eventually(r, "the outage is notified", func() bool { return strings.Contains(notified.String(), "no contact with the edge agent") }, 2*time.Minute)
	r.watcher(`sluice_site_backlog_messages{site="p1"} 4711`)
	testenv.Eventually(r, "the commands show the last report", func() bool {
		list := strings.Join(strings.Fields(r.edge("list")), " ")
		return strings.Contains(list, "p1 offline") && strings.Contains(list, "4711 3 0 1 1.2.3") && strings.Contains(r.edge("show", "p1"), "modbus: timeout")
	}, 2*time.Minute)
	offlineAlarm := func(want bool) func() bool {
		return func() bool {
			st, err := r.api.Status(r.Context())
			return err == nil && want == slices.ContainsFunc(st.AlarmDetails, func(a v1.Alarm) bool {
				return a.Code == "gateway_offline" && a.Subject == "gateway/p1"
			})
		}
	}
	testenv.Eventually(r, "the outage is a cluster alarm", offlineAlarm(true), 2*time.Minute)
	offlineAfter("1h")
	r.connect(r.node, status)
	testenv.Eventually(r, "the alarm clears", offlineAlarm(false), 2*time.Minute)
	r.awaitAlerts("closed site_offline", "site_cloned", "site_data_loss")
	r.must(r.api.DeleteDevice(r.Context(), "p1"))
	r.awaitAlerts("closed site_cloned", "closed site_data_loss", "closed site_offline")
}

// TestEdgeSiteFollowsACARotation has the agent offline during the last two steps.
func TestEdgeSiteFollowsACARotation(t *testing.T) {
	t.Parallel()
	c := testcluster.Start(t, edgeNode)
	s, cl := startEdge(t, c, "p1", ""), clientOf(t, c.Nodes()[0])
	step := func(name string) {
		testenv.Eventually(t, "the rotation takes the step "+name, func() error {
			_, err := cl.ReplaceAuthority(t.Context(), v1.ReplacementRequest{Step: name})
			return err
		}, 2*time.Minute)
	}
	trusts := func(n int) {
		s.await(func(status devedge.Status) bool {
			id, err := identity.Load(s.Data)
			return err == nil && status.Connected && strings.Count(id.CA, "BEGIN ") == n
		})
	}
	s.await(func(status devedge.Status) bool { return status.Connected })
	s.must(s.Stop())
	eventuallyPrints(t, c.Nodes()[0], "gateway list", "offline")
	step("begin")
	fails(t, c.Nodes()[0], "enroll again: 1 (p1)", "cert", "authority", "replace", "switch")
	s.must(s.Start(t.Context()))
	trusts(2)
	s.must(s.Stop())
	step("switch")
	step("finish")
	s.must(s.Start(t.Context()))
	trusts(1)
	s.restart()
	trusts(1)
}

// BenchmarkEdgeSiteDrain sends the backlog of 100 devices with four sensors to three nodes.
func BenchmarkEdgeSiteDrain(b *testing.B) {
	r := newSiteRig(b)
	c, messages := r.connect(r.node, edgeproto.Status{}), make([]telemetry.Message, 200_000)
	for i := range messages {
		m := &messages[i]
		m.Device, m.Monitored, m.Time = fmt.Sprint("p1-", i%100), true, (time.Now().Truncate(time.Hour).Unix()-1e6+int64(i/100))*1e6
		for k, sensor := range []string{"co2", "humidity", "light", "temperature"} {
			m.Readings = append(m.Readings, telemetry.Reading{Sensor: sensor, Value: telemetry.Value{Kind: telemetry.KindDecimal, Scale: 2, Mantissa: int64(2000 + (i+k)*7919%23)}})
		}
	}
	for b.Loop() {
		for i := range messages {
			messages[i].Time += 2000 * 1e6
		}
		r.must(c.Send(messages...))
	}
	b.ReportMetric(float64(b.N*len(messages))/b.Elapsed().Seconds(), "msg/s")
}
