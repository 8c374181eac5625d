package raftgroup

import (
	"context"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// wireVersion is that of requests between Runtimes, see FORMAT.md.
const wireVersion = 1

// status is what a Runtime tells others of a replica.
type status struct {
	group  uint32
	term   uint64
	last   uint64 // index of its log
	unfit  bool   // another one should lead
	leader string // that it knows
}

// Respond answers a request of another node's Runtime. It never blocks, so it can run where frames
// are read: leaders wait for the response.
func (rt *Runtime) Respond(request []byte) []byte {
	q := wire.NewReader(request)
	b := []byte{wireVersion}
	if q.Byte() != wireVersion {
		return b
	}
	for range q.Count(1) {
		rt.mu.RLock()
		r := rt.replicas[uint32(q.Uint())]
		rt.mu.RUnlock()
		if r == nil {
			continue
		}
		b = wire.AppendUint(b, uint64(r.spec.Group))
		b = wire.AppendUint(b, r.CurrentTerm())
		b = wire.AppendUint(b, r.LastIndex())
		// A candidate does not hear when it is told to take over; it has to give up first.
		behind := r.spec.Applied != nil && r.spec.Applied()+nearMax < r.LastIndex()
		starting := rt.deps.Starting != nil && rt.deps.Starting()
		b = wire.AppendBool(b, starting || rt.badDisk.Load() || r.State() == raft.Candidate || r.Corrupt() != nil || behind)
		b = wire.AppendString(b, r.Leader())
	}
	return b
}

// ask returns the status of a peer's replicas of some groups, of those that are there.
func (rt *Runtime) ask(ctx context.Context, peer string, groups ...uint32) ([]status, error) {
	b := wire.AppendUint([]byte{wireVersion}, uint64(len(groups)))
	for _, g := range groups {
		b = wire.AppendUint(b, uint64(g))
	}
	b, err := rt.deps.Ask(ctx, peer, b)
	if err != nil {
		return nil, fmt.Errorf("query raft groups of %s: %w", peer, err)
	}
	a := wire.NewReader(b)
	if err := format.CheckMessage("its response", a.Byte(), wireVersion); err != nil {
		return nil, fmt.Errorf("query raft groups of %s: %w", peer, err)
	}
	var out []status
	for a.Len() > 0 && a.Err() == nil {
		out = append(out, status{group: uint32(a.Uint()), term: a.Uint(), last: a.Uint(), unfit: a.Bool(), leader: a.String()})
	}
	return out, a.Err()
}
