package mux

import (
	"github.com/hashicorp/raft"
)

// hashicorp/raft replicates entries only after the leader has synced them, so a commit waits for two syncs in a row.
// Replicate lets them overlap. See raftgroup/DESIGN.md for why that is safe.

// earlyBytesMax bounds the copying that delays the leader's own write. Every log accepts entries of this size.
const earlyBytesMax = 64 << 10

// Replicate sends entries that the leader is about to store to the followers that have been sent all earlier ones.
// It never blocks: Raft sends the remaining appends as usual. It does nothing on a follower, or without KeepAlive.
// The caller must not change the entries afterwards.
func (t *Transport) Replicate(entries []*raft.Log) {
	pipelines := t.keptAlive()
	if len(pipelines) == 0 {
		return
	}
	if size, ok := commandBytes(entries); !ok || size > earlyBytesMax {
		return
	}
	for _, p := range pipelines {
		if p.term == entries[0].Term && p.leads() && p.mu.TryLock() {
			p.sendEarly(entries)
			p.mu.Unlock()
		}
	}
}

// commandBytes returns the encoded size of entries. ok is false if there are none, or if one is Raft's own.
func commandBytes(entries []*raft.Log) (size int, ok bool) {
	for _, e := range entries {
		if e.Type != raft.LogCommand {
			return 0, false
		}
		size += entryBytes(e)
	}
	return size, len(entries) > 0
}

// sendEarly sends the append that Raft would send after its sync. mu is held.
func (p *pipeline) sendEarly(entries []*raft.Log) {
	if p.next.Term != p.term || p.next.PrevLogEntry+1 != entries[0].Index {
		return
	}
	args := p.next
	args.Entries = entries
	args.LeaderCommitIndex = p.t.kept.Load().CommitIndex()
	if p.t.fit(&args) != nil {
		return
	}
	select {
	case p.slots <- struct{}{}:
	default:
		return
	}
	f := &appendFuture{args: &args, resp: new(raft.AppendEntriesResponse), slots: p.slots}
	if p.send(f, false) == nil {
		p.advance(&args)
		p.early = p.next.PrevLogEntry
	}
}

// advance records the latest append. mu is held.
func (p *pipeline) advance(args *raft.AppendEntriesRequest) {
	p.told.Store(args.LeaderCommitIndex)
	p.next = after(args, len(args.Entries))
	p.next.Entries = nil
}

// withoutEarly returns the part of Raft's append that Replicate has not sent, or nil. mu is held.
func (p *pipeline) withoutEarly(args *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	if p.early <= args.PrevLogEntry {
		return args
	}
	sent := p.early - args.PrevLogEntry
	if sent >= uint64(len(args.Entries)) {
		return nil
	}
	return new(after(args, int(sent)))
}

// after returns an append without its first n entries.
func after(args *raft.AppendEntriesRequest, n int) raft.AppendEntriesRequest {
	rest := *args
	if n > 0 {
		rest.PrevLogEntry, rest.PrevLogTerm = args.Entries[n-1].Index, args.Entries[n-1].Term
		rest.Entries = args.Entries[n:]
	}
	return rest
}
