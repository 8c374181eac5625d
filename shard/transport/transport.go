// Package transport carries the Raft groups, the proposals and the queries of shards over the connections between nodes.
package transport

import (
	"context"
	"errors"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/cluster/mux"
	"github.com/sluice-iot/sluice/cluster/raftgroup"
	"github.com/sluice-iot/sluice/shard"
	"github.com/sluice-iot/sluice/shard/rpc"
)

// The kinds of frames for shards.
const (
	// FramePropose carries a request or a block for the log of a shard.
	FramePropose = mux.KindApplication + 0
	frameShards  = mux.KindApplication + 1 // any other request
)

// asksMax bounds the questions a node answers at once for its peers; each may
// read the store.
const asksMax = 64

// pollsMax is a separate bound for the requests of streams, which mostly wait and must not crowd out the others.
const pollsMax = 1024

// sessionAsksMax is a separate bound for the requests of connecting clients, which mostly wait too. During a reconnect
// storm they would otherwise take the places of queries.
const sessionAsksMax = 4096

// Transport implements shard.Transport and route.Caller.
type Transport struct {
	*mux.Mux
	full        func() bool // the log has no room for entries
	asks        chan struct{}
	polls       chan struct{}
	sessionAsks chan struct{}
	running     sync.WaitGroup

	mu     sync.Mutex
	groups map[uint32]*mux.Transport // the latest of every group
}

func (p *Transport) gateAppend(*raft.AppendEntriesRequest) error {
	if p.full() {
		return errLogFull
	}
	return nil
}

// OnSnapshot implements shard.SnapshotNotifier.
func (p *Transport) OnSnapshot(group uint32, offered func(*raft.InstallSnapshotRequest) bool, installed func(*raft.InstallSnapshotRequest)) {
	p.Mux.Group(group).SetGate(mux.Gate{Append: p.gateAppend, Known: offered, Installed: installed})
}

// Interrupt makes replication give up on peers that are away, so that raft
// groups can be closed; it comes before closing any.
func (p *Transport) Interrupt() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, t := range p.groups {
		t.Interrupt()
	}
}

// New returns the transport of a node. full reports whether its log has no room for entries.
func New(m *mux.Mux, full func() bool) *Transport {
	return &Transport{
		Mux: m, full: full, groups: map[uint32]*mux.Transport{},
		asks: make(chan struct{}, asksMax), polls: make(chan struct{}, pollsMax), sessionAsks: make(chan struct{}, sessionAsksMax),
	}
}

var errLogFull = errors.New("the log has no space for entries")

// Group implements shard.Transport. A full log refuses entries before raft sees
// them, because raft deletes a conflicting suffix before it finds out.
func (p *Transport) Group(group, incarnation uint32) raftgroup.GroupTransport {
	t := p.GroupAs(group, incarnation)
	t.SetGate(mux.Gate{Append: p.gateAppend})
	p.mu.Lock()
	defer p.mu.Unlock()
	p.groups[group] = t
	return t
}

// Propose implements route.Caller.
func (p *Transport) Propose(peer string, group uint32, request []byte, done func([]byte, error)) {
	p.Go(peer, FramePropose, group, request, done)
}

// Call implements route.Caller.
func (p *Transport) Call(ctx context.Context, peer string, group uint32, request []byte) ([]byte, error) {
	return p.Mux.Call(ctx, peer, frameShards, group, request)
}

// Serve serves other nodes' requests from host until ctx
// ends.
func (p *Transport) Serve(ctx context.Context, host *shard.Host) {
	p.Handle(FramePropose, func(_ string, group uint32, request []byte, reply func([]byte, error)) {
		host.Accept(group, request, func(b []byte) { reply(b, nil) })
	})
	p.Handle(frameShards, func(_ string, group uint32, request []byte, reply func([]byte, error)) {
		if response, ok := host.RespondAtOnce(group, request); ok {
			reply(response, nil)
			return
		}
		slots := p.asks
		if rpc.IsStream(request) {
			slots = p.polls
		} else if rpc.IsForSession(request) {
			slots = p.sessionAsks
		}
		select {
		case slots <- struct{}{}:
		default:
			reply(nil, mux.ErrBusy)
			return
		}
		p.running.Go(func() {
			defer func() { <-slots }()
			reply(host.Respond(ctx, group, request), nil)
		})
	})
}

// Wait returns when no request of another node is being answered.
func (p *Transport) Wait() { p.running.Wait() }
