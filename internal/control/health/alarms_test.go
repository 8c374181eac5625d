package health

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/sluice-iot/sluice/cluster/gossip"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
)

func TestAlarmsOfSeveralNodesHaveUniqueCodesAndSubjects(t *testing.T) {
	sink := alarm.New(alarm.ConnectorFailing, "sink/timeclock", "sink timeclock is failing")
	found := Examine(&Cluster{State: &meta.State{}, Nodes: []Node{
		{ID: "n0", Zone: "a", State: gossip.Alive, AlarmDetails: []alarm.Alarm{sink}},
		{ID: "n1", Zone: "b", State: gossip.Alive, AlarmDetails: []alarm.Alarm{sink}},
		{ID: "n2", Zone: "c", State: gossip.Dead},
		{ID: "n3", Zone: "c", State: gossip.Dead},
	}})
	var got []string
	for _, a := range found.AlarmDetails {
		got = append(got, string(a.Code)+" "+a.Subject)
	}
	want := []string{"zone_lost zone/c", "node_down node/n2", "node_down node/n3", "connector_failing sink/timeclock"}
	if !slices.Equal(got, want) || len(found.Alarms) != 4 {
		t.Errorf("got %q with the texts %q, want %q with 4 texts", got, found.Alarms, want)
	}
}

func TestAlarmMetricHasOneSeriesPerProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		own := NewAlarms("n0")
		own.RegisterOwn(Coded(alarm.ClockSkew, func() []string { return []string{"wrong"} }))
		c := NewAlarmCollector(own)
		go c.Run(t.Context(), func(context.Context) ([]alarm.Alarm, error) {
			return append(own.Details(), alarm.New(alarm.NodeDown, "node/n2", "dead")), nil
		})
		time.Sleep(2 * examineInterval)
		want := `# HELP sluice_cluster_alarm 1 for each current alarm. Several nodes may export the same alarm.
# TYPE sluice_cluster_alarm gauge
sluice_cluster_alarm{code="clock_skew",severity="warning",subject="node/n0"} 1
sluice_cluster_alarm{code="node_down",severity="critical",subject="node/n2"} 1
`
		if err := testutil.CollectAndCompare(c, strings.NewReader(want)); err != nil {
			t.Error(err)
		}
	})
}
