package node

import (
	"math"
	"net"
	"net/netip"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/control/headroom"
	"github.com/sluice-iot/sluice/internal/lib/background"
	"github.com/sluice-iot/sluice/internal/lib/capacity"
	"github.com/sluice-iot/sluice/telemetry"
)

// headroomSample reads the counters of this node.
func (n *node) headroomSample() headroom.Sample {
	work := n.host.Work()
	s := headroom.Sample{
		MessageCost: work.MessageCost, Entries: work.Entries, Syncs: n.log.Position(), Reads: work.Reads,
		RowWrites: work.RowWrites, WindowWrites: work.WindowWrites,
		Replicas: work.Replicas, Leaders: n.host.Leadership().Leading,
		Memory: n.memory.Share(),
	}
	if n.sys.listen == nil { // simulated nodes share a process, and their time is virtual
		cpu := capacity.ReadCPU()
		s.CPU = cpu.Used
		s.Idle = cpu.Idle
		s.Cores = cpu.Cores
		s.Wait = capacity.ReadCPUWait()
		s.QueryTime = background.QueryTime()
	}
	if b := n.broker.Load(); b != nil {
		stats := b.Stats()
		s.Publishes = uint64(stats.Accepted)
		s.Deliveries = b.Deliveries()
		s.Connections = float64(stats.Connections) / float64(b.ConnectionsMax())
	}
	zones := map[telemetry.Zone]int{}
	self := n.self()
	members := n.meta.State().Nodes
	for id := range n.present() {
		if other, ok := members[id]; ok {
			zones[other.Zone]++
			if machineOf(other.Mux) == machineOf(self.Mux) {
				s.Colocated++
			}
		}
	}
	s.Takeover = takeover(zones, self.Zone)
	return s
}

// machineOf returns the host of an address, with one name for all loopback addresses.
func machineOf(addr string) string {
	host, _, _ := net.SplitHostPort(addr)
	if ip, err := netip.ParseAddr(host); err == nil && ip.IsLoopback() {
		return "localhost"
	}
	return host
}

// takeover returns the factor by which a node's clients increase when the largest other zone is lost. It is 1 with fewer
// than three zones, where that loss would stop shards instead.
func takeover(nodes map[telemetry.Zone]int, own telemetry.Zone) float64 {
	if len(nodes) < 3 {
		return 1
	}
	var all, lost int
	for zone, count := range nodes {
		all += count
		if zone != own {
			lost = max(lost, count)
		}
	}
	return float64(all) / float64(all-lost)
}

// headroomReport returns nil until there is an estimate.
func (n *node) headroomReport() *v1.Headroom {
	now, after, ok := n.headroom.Headroom()
	if !ok {
		return nil
	}
	limit := func(h headroom.Headroom) v1.HeadroomLimit {
		return v1.HeadroomLimit{Ratio: math.Round(100*h.Ratio) / 100, Resource: string(h.Resource), Node: n.identity.Node()}
	}
	return &v1.Headroom{HeadroomLimit: limit(now), AfterZoneLoss: limit(after)}
}
