package operations

import (
	"context"
	"math"
	"slices"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/broker/ingest/traffic"
	"github.com/sluice-iot/sluice/broker/usage"
	"github.com/sluice-iot/sluice/cluster"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/telemetry"
)

// measured is what a node says of its clients, see broker/ingest/traffic/FORMAT.md.
type measured struct {
	traffic.Node
	Clients int                       `json:"clients"`
	Refused uint64                    `json:"refused"`
	Open    map[telemetry.ShardID]int `json:"open,omitempty"` // anomalies of the shards that it leads
	Usage   usage.Report              `json:"usage,omitzero"`
}

var askTraffic = noderpc.Method[int, measured]{Name: "traffic", Bulk: true}

const (
	trafficMax = 2 * time.Second // as long as the status waits for a node
	// devicesSpare are asked of each node beyond those wanted: a device behind a load balancer is spread over all of them.
	devicesSpare = 50
)

func (b *Service) serveTraffic() {
	askTraffic.Handle(b.Nodes, func(_ context.Context, devices int) (measured, error) {
		m := measured{Node: b.Traffic(devices), Clients: b.Connections(), Refused: b.Refused(), Open: b.OpenAnomalies()}
		if b.ClientUsage != nil && devices > 0 {
			m.Usage = b.ClientUsage(devices)
		}
		return m, nil
	})
}

// Live lists at most so many devices. It answers without a quorum too, and names the nodes that are left out.
func (b *Service) Live(ctx context.Context, devices int) (v1.Live, error) {
	asked := make(chan []noderpc.Answer[measured], 1)
	go func() {
		ctx, cancel := context.WithTimeout(ctx, trafficMax)
		defer cancel()
		asked <- askTraffic.AskAll(ctx, b.Nodes, b.Reachable(), devices+min(devices, 1)*devicesSpare)
	}()
	st, err := b.Status(ctx)
	answers := map[telemetry.NodeID]noderpc.Answer[measured]{}
	for _, a := range <-asked {
		if id, _, err := cluster.SplitPeer(a.Peer); err == nil {
			answers[id] = a
		}
	}
	if err != nil {
		return v1.Live{}, err
	}
	out := liveOf(&st, answers)
	out.Time, out.Devices = v1.Time(clock.Micros(time.Now())), hottest(out.Nodes, answers, devices, b.Meta.State().Shards)
	addUsage(&out, answers, devices)
	return out, nil
}

// addUsage lists the leading n clients of each measure, and the leading addresses.
func addUsage(out *v1.Live, answers map[telemetry.NodeID]noderpc.Answer[measured], n int) {
	var reports []usage.Report
	for i := range out.Nodes {
		reports = append(reports, answers[out.Nodes[i].ID].Value.Usage)
	}
	sum := usage.Sum(reports, n)
	for _, r := range sum.Clients {
		out.BusiestClients = append(out.BusiestClients, v1.BusyClient{
			ID: r.Client, Login: r.Login, Gateway: r.Gateway, Address: r.Address,
			Messages: rounded(r.Messages), Readings: rounded(r.Readings), Bytes: rounded(r.Bytes), Connections: rounded(r.Connections),
		})
	}
	for _, r := range sum.Addresses {
		out.BusiestAddresses = append(out.BusiestAddresses, v1.BusyAddress{Address: r.Address, Connections: rounded(r.Connections)})
	}
}

// liveOf adds up what the nodes have measured.
func liveOf(st *v1.Status, answers map[telemetry.NodeID]noderpc.Answer[measured]) v1.Live {
	out := v1.Live{
		ClusterID: st.ClusterID, Node: st.Node, Window: traffic.Seconds,
		Alarms: st.Alarms, AlarmDetails: st.AlarmDetails, Notices: st.Notices,
	}
	var all traffic.Rates
	shards := make([]traffic.Rates, len(st.Shards))
	for _, n := range st.Nodes {
		a, asked := answers[n.ID]
		var own traffic.Rates
		for id, r := range a.Value.Shards {
			if own.Add(&r); int(id) < len(shards) {
				shards[id].Add(&r)
			}
		}
		all.Add(&own)
		node := v1.LiveNode{ID: n.ID, Zone: n.Zone, State: n.State, HTTP: n.HTTP, Clients: a.Value.Clients, Refused: a.Value.Refused, Traffic: trafficOf(&own), Backlog: n.Backlog}
		if !asked || a.Err != nil {
			node.Error = "is not responding"
		}
		node.Leads, node.Replicas = carried(st, n.ID)
		out.Nodes, out.Clients, out.Partial = append(out.Nodes, node), out.Clients+node.Clients, out.Partial || node.Error != ""
		if l := n.Backlog; l != nil {
			out.BacklogMessages += l.Messages
			if l.HoursLeft >= 0 && (out.HoursLeft == nil || l.HoursLeft < *out.HoursLeft) {
				out.HoursLeft = &l.HoursLeft
			}
		}
	}
	out.Traffic = trafficOf(&all)
	for i := range st.Shards {
		s := &st.Shards[i]
		out.BacklogBytes += s.BacklogBytes
		out.OpenAnomalies += answers[s.Leader].Value.Open[s.ID]
		out.Shards = append(out.Shards, v1.LiveShard{ID: s.ID, Leader: s.Leader, Traffic: trafficOf(&shards[i]), Lag: s.Committed - min(s.Committed, s.Applied), BacklogBytes: s.BacklogBytes})
	}
	return out
}

func carried(st *v1.Status, id telemetry.NodeID) (leads, replicas int) {
	for i := range st.Shards {
		if st.Shards[i].Leader == id {
			leads++
		}
		if slices.ContainsFunc(st.Shards[i].Replicas, func(r v1.Replica) bool { return r.Node == id }) {
			replicas++
		}
	}
	return leads, replicas
}

func trafficOf(r *traffic.Rates) v1.Traffic {
	o := &r.Outcomes
	out := v1.Traffic{
		Messages: rounded(o[telemetry.Applied] + o[telemetry.Duplicate] + o[telemetry.Quarantined]), Duplicate: rounded(o[telemetry.Duplicate]),
		Quarantined: rounded(o[telemetry.Quarantined]), Failed: rounded(o[telemetry.Unknown] + o[telemetry.Refused]), Waiting: r.Waiting,
	}
	if len(r.Latencies) > 0 {
		seconds := func(d time.Duration) float64 { return float64(d.Microseconds()) / 1e6 }
		out.Latency = &v1.Latency{P50: seconds(r.Quantile(0.5)), P99: seconds(r.Quantile(0.99)), Max: seconds(r.Longest)}
	}
	return out
}

func rounded(rate float64) float64 { return math.Round(rate*100) / 100 }

// hottest adds up what devices have sent to each node.
func hottest(nodes []v1.LiveNode, answers map[telemetry.NodeID]noderpc.Answer[measured], devices int, shards uint32) (out []v1.HotDevice) {
	type seen struct {
		place int // in all
		node  telemetry.NodeID
		there float64
	}
	var all []traffic.Device
	known := map[string]*seen{}
	for i := range nodes {
		for _, d := range answers[nodes[i].ID].Value.Devices {
			s := known[d.ID]
			if s == nil {
				s = &seen{place: len(all)}
				known[d.ID], all = s, append(all, traffic.Device{ID: d.ID})
			}
			if all[s.place].Rate += d.Rate; d.Rate > s.there {
				s.node, s.there = nodes[i].ID, d.Rate
			}
		}
	}
	for _, d := range traffic.Hottest(all, devices) {
		out = append(out, v1.HotDevice{ID: d.ID, Shard: telemetry.ShardOf(d.ID, max(1, shards)), Node: known[d.ID].node, Messages: rounded(d.Rate)})
	}
	return out
}
