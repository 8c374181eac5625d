package e2e

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/dev/devedge"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// TestEdgeAlertsOfflineAndOnce goes through docs/guides/edge/processing.md.
func TestEdgeAlertsOfflineAndOnce(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	c := testcluster.Start(t, edgeNode)
	n, ctx := c.Nodes()[0], t.Context()
	f := &pumpFleet{t: t, node: n, random: rand.New(rand.NewPCG(1, 2)), ids: []string{"s-pump"}, began: time.Now().Add(-8 * time.Minute).Truncate(time.Second)}
	cl := f.client()
	f.send(healthyPumpRows)
	f.model("train pumps --device s-pump")
	f.model("add --features flow:change:2,amps", linearONNX(t, "MatMul", 1, 2))
	f.model("assign pumps --device s-pump")
	f.model("assign load --all")
	succeeds(t, n, "anomalies", "range", "t", "--min=-40", "--max=125")
	if _, err := cl.SetRule(ctx, "hot", v1.RuleDefinition{Condition: "t > 100", OnOpen: &v1.RuleAction{Command: "cool"}}); err != nil {
		t.Fatal(err)
	}
	s := startEdge(t, c, "s", "processing: {reduce: [{sensor: t, deadband: 5}], full_resolution: {before: 3s}}")
	send := func(id string, row int, sensors string) {
		s.publish("devices/"+id+"/telemetry", fmt.Sprintf(`{"timestamp":%d,"sensors":{%s}}`, f.timeOf(row).Unix(), sensors))
	}
	send("s-probe", 0, `"x":1`)
	s.await(func(st devedge.Status) bool { return devedge.Drained(st) && len(st.Problems) == 0 })
	subscribe := func(address string) func() v1.Anomaly {
		broker := &devcluster.Node{}
		broker.MQTT = address
		subscriber := dialMQTT(t, broker, mqttOptions{id: "hmi", clean: true})
		subscriber.subscribe("anomalies/+", 1)
		read := 0
		return func() v1.Anomaly {
			for {
				read++
				testenv.Eventually(t, "an alert arrives", func() bool { return len(subscriber.received()) >= read })
				var m struct {
					Event   v1.EventKind
					Anomaly v1.Anomaly
				}
				if s.must(json.Unmarshal([]byte(subscriber.received()[read-1]), &m)); m.Event != v1.EventChanged {
					return m.Anomaly
				}
			}
		}
	}
	local, central := subscribe(s.MQTT), subscribe(n.MQTT)

	s.link.Away(true)
	for row := range 10 {
		send("s-oven", row, `"t":20`)
	}
	send("s-oven", 10, `"t":300`)
	for ; f.sent < healthyPumpRows+4; f.sent++ {
		send("s-pump", f.sent, fmt.Sprintf(`"flow":%d,"amps":11`, f.sent-healthyPumpRows))
	}
	raised := []v1.Anomaly{local(), local(), local()}
	s.restart()
	s.link.Away(false)
	s.await(devedge.Drained)
	announced := []v1.Anomaly{central(), central(), central()} // in order only for each device
	slices.SortStableFunc(announced, func(a, b v1.Anomaly) int { return strings.Compare(a.DeviceID, b.DeviceID) })
	for i, cause := range []string{"out of physical range", "health: hot", "model: pumps"} {
		a := announced[i]
		if strings.TrimSuffix(a.ID, "-p") != raised[i].ID || a.Cause != cause || a.Detail != raised[i].Detail {
			t.Fatalf("the cluster announced %+v, and the agent %+v; want %s", a, raised[i], cause)
		}
		raised[i] = a
	}
	awaitRows(t, "the first reading, three before the fault and the fault", n, "s-oven", 5)
	tried := f.model("try --csv --device s-pump load", "--from", f.timeOf(healthyPumpRows+1).Format(time.RFC3339))
	if got := f.scored("load.y"); !slices.Equal(got, strings.Fields(tried)[1:]) {
		t.Errorf("the agent computed %q, and the cluster\n%s", got, tried)
	}

	local = subscribe(s.MQTT)
	for _, a := range []v1.Anomaly{raised[0], raised[2]} {
		stdoutOf(t, n, "alert", "ack", a.ID)
		succeeds(t, n, "alert", "normal", a.ID)
		if got := local(); !got.Normal || got.Closed == nil || got.Cause != a.Cause {
			t.Errorf("after %s was marked as normal, the agent published %+v", a.ID, got)
		}
	}
	s.must(cl.DeleteSite(ctx, "s"))
	if a := []v1.Anomaly{central(), central()}; !a[0].Normal || !a[1].Normal {
		t.Errorf("the cluster announced %+v", a)
	}
	testenv.Eventually(t, "the alert of the deleted site is closed", func() error {
		a, err := cl.Alert(ctx, raised[1].ID)
		if err != nil {
			return err
		}
		return testenv.Expect(a.Closed != nil)
	})
	commands := 0
	for _, err := range cl.Commands(ctx, client.CommandsQuery{Device: "s-oven"}) {
		s.must(err)
		commands++
	}
	if listed := append(anomaliesOf(t, n, "s-oven"), anomaliesOf(t, n, "s-pump")...); len(listed) != 3 || commands != 1 {
		t.Errorf("got %d commands and the anomalies %+v, want 1 and 3", commands, listed)
	}
}
