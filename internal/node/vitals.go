package node

import (
	"time"

	"github.com/sluice-iot/sluice/broker/ingest/admission"
	"github.com/sluice-iot/sluice/broker/ingest/backlog"
	"github.com/sluice-iot/sluice/cluster/mux"
	"github.com/sluice-iot/sluice/cluster/placement"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/memory"
	"github.com/sluice-iot/sluice/telemetry"
)

// vitals is what this node says whenever it is pinged.
func (n *node) vitals() mux.Vitals {
	return mux.Vitals{Clock: n.sys.clock.Machine(time.Now()), State: uint64(n.admission.Space()) | n.memoryVitals()}
}

// otherClocks implements clock.Others.
func (n *node) otherClocks() (clocks []clock.Reading, waiting bool, members int) {
	peers := n.gossip.Peers()
	for _, peer := range peers {
		if v, ok := n.mux.Vitals(peer); ok {
			clocks = append(clocks, clock.Reading{Micros: v.Clock, At: v.At, Error: v.RoundTrip / 2})
		} else if n.mux.Connected(peer) {
			waiting = true
		}
	}
	return clocks, waiting, max(len(n.meta.State().Nodes), len(peers)+1)
}

// otherSpaces implements admission.Others.
func (n *node) otherSpaces() (placement.Table, map[telemetry.NodeID]admission.Space) {
	st, out := n.meta.State(), map[telemetry.NodeID]admission.Space{}
	for id, other := range st.Nodes {
		if v, ok := n.mux.Vitals(other.Peer()); ok {
			out[id] = admission.Space(v.State & (1<<roomShift - 1))
		}
	}
	return st.Table, out
}

// flushesInWindow is how many flush intervals the growth of the backlog is taken
// over: it rises and falls with each.
const flushesInWindow = 3

func (n *node) openAdmission() (err error) {
	n.memory = memory.New(n.logger, n.registry, n.cfg.Node.resources().MemoryBytes)
	n.admission, err = admission.New(n.logger, n.registry, admission.Config{
		Self: n.identity.Node(), Data: n.cfg.Node.Data, SegmentBytes: int64(n.cfg.WAL.SegmentMiB) << 20,
		Budget: backlog.Config{BytesMax: int64(n.cfg.WAL.MaxMiB) << 20, Window: max(time.Minute, flushesInWindow*n.cfg.Flush.Interval)},
	}, n.log)
	return err
}

// strained reports whether the disk of the log is slow, or has no room: whoever leads needs
// it for every entry. Nor should a node lead that cannot use the cluster's store, or that
// has just resumed from an older copy of its data directory.
func (n *node) strained() bool {
	return n.log.Slow() || n.log.Full() || n.fence.Outdated() || !n.sys.store.Usable(n.stores.kind)
}
