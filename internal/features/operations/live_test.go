package operations

import (
	"context"
	"slices"
	"testing"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/fill"
	"github.com/sluice-iot/sluice/broker/ingest/traffic"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/telemetry"
)

func took(shard telemetry.ShardID, messages int, each time.Duration, devices ...traffic.Device) noderpc.Answer[measured] {
	var w traffic.Window
	var c traffic.Counts
	for range messages {
		c.Count(telemetry.Applied, each)
	}
	w.Add(0, &c)
	return noderpc.Answer[measured]{Value: measured{Node: traffic.Node{Shards: map[telemetry.ShardID]traffic.Rates{shard: w.Rates(time.Second)}, Devices: devices}, Clients: 2}}
}

func TestLiveFiguresAddUpAndNameWhoIsMissing(t *testing.T) {
	st := v1.Status{
		Nodes:  []v1.Node{{ID: "n0", Backlog: &fill.State{HoursLeft: -1}}, {ID: "n1", Backlog: &fill.State{HoursLeft: 7}}, {ID: "starting"}, {ID: "slow"}, {ID: "dead"}},
		Shards: []v1.Shard{{ID: 0, Leader: "n1", BacklogBytes: 5}},
	}
	answers := map[telemetry.NodeID]noderpc.Answer[measured]{
		"n0":       took(0, 90, time.Millisecond, traffic.Device{ID: "one", Rate: 5}, traffic.Device{ID: "spread", Rate: 3}),
		"n1":       took(1, 10, time.Second, traffic.Device{ID: "spread", Rate: 4}), // of a shard that this node has not heard of yet
		"starting": {Err: noderpc.ErrUnknown},
		"slow":     {Err: context.DeadlineExceeded},
	}
	l := liveOf(&st, answers)
	if l.Messages != 100 || l.Shards[0].Messages != 90 || l.Nodes[1].Messages != 10 || l.Clients != 4 || l.Nodes[1].Leads != 1 || l.BacklogBytes != 5 || *l.HoursLeft != 7 {
		t.Errorf("got %+v", l)
	}
	if l.Latency.P50 > 0.001 || l.Latency.P99 < 0.9 || l.Latency.Max != 1 {
		t.Errorf("latency %+v, want 1 ms for most and 1 s for a tenth", *l.Latency)
	}
	if !l.Partial || l.Nodes[0].Error != "" || l.Nodes[2].Error != "is not responding" || l.Nodes[3].Error != "is not responding" || l.Nodes[4].Error != "is not responding" {
		t.Errorf("nodes %+v", l.Nodes)
	}
	if got, want := hottest(l.Nodes, answers, 1, 1), []v1.HotDevice{{ID: "spread", Node: "n1", Messages: 7}}; !slices.Equal(got, want) {
		t.Errorf("hottest %v, want %v", got, want)
	}
}
