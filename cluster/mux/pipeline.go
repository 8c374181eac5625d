package mux

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// pipelineInflightMax bounds Config.MaxInflight: more only moves the queue from
// the leader's log, where entries still gather, into the network.
const pipelineInflightMax = 64

// pipeline sends appends without waiting for each answer. It is bound to one
// connection: order is what makes it correct.
//
// An append holds a slot from AppendEntries until its future was taken off out,
// which raft shows by asking it for its request: so out always has room, and a
// reader never waits for raft. After the first append without success raft stops
// taking; the pipeline is broken then, so that no sender waits for a slot.
type pipeline struct {
	t      *Transport
	c      *conn
	to     uint32 // incarnation of the follower
	slots  chan struct{}
	out    chan raft.AppendFuture
	broken chan struct{}
	once   sync.Once

	// See keepalive.go.
	follower  raft.ServerID
	term      uint64        // in which it was opened; 0: raft sends its heartbeats itself
	told      atomic.Uint64 // commit index of the last append
	heartbeat atomic.Pointer[raft.AppendEntriesRequest]
	repeat    atomic.Pointer[raft.AppendEntriesRequest]
	beating   chan struct{} // the slot of a heartbeat
	stirred   chan struct{}

	// See early.go.
	mu    sync.Mutex                // keeps appends in order, so it is held while they wait for room
	next  raft.AppendEntriesRequest // an empty append that would follow the last one
	early uint64                    // index of the last entry that Replicate has sent
}

// AppendEntriesPipeline implements raft.Transport.
func (t *Transport) AppendEntriesPipeline(id raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	if t.m.cfg.MaxInflight < 2 {
		return nil, raft.ErrPipelineReplicationNotSupported
	}
	to, err := incarnationOf(id, target)
	if err != nil {
		return nil, err
	}
	c, err := t.m.connection(string(target))
	if err != nil {
		return nil, err
	}
	p := &pipeline{t: t, c: c, to: to, slots: make(chan struct{}, t.m.cfg.MaxInflight),
		out: make(chan raft.AppendFuture, t.m.cfg.MaxInflight+1), broken: make(chan struct{}),
		follower: id, term: t.leadingTerm(), beating: make(chan struct{}, 1), stirred: make(chan struct{}, 1)}
	t.keep(p, p.term != 0)
	return p, nil
}

// AppendEntries implements raft.AppendPipeline. It waits while MaxInflight
// appends are under way. An append that was parked or sent early has no future, which raft does not look at.
func (p *pipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if p.parkRepeat(args) {
		return nil, nil
	}
	if err := p.t.fit(args); err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if args = p.withoutEarly(args); args == nil {
		return nil, nil
	}
	select {
	case p.slots <- struct{}{}:
	case <-p.broken:
		return nil, raft.ErrPipelineShutdown
	}
	f := &appendFuture{args: args, resp: resp, slots: p.slots}
	if err := p.send(f, true); err != nil {
		return nil, err
	}
	p.advance(args)
	return f, nil
}

// send sends the request of a future that has its slot. With wait, it waits for room in the write queue.
func (p *pipeline) send(f *appendFuture, wait bool) error {
	f.p, f.start, f.done = p, time.Now(), make(chan struct{})
	f.call.view, f.call.complete = true, f.complete
	f.call.deadline = p.t.m.now() + int64(p.t.m.cfg.RPCTimeout)
	frame, kind := p.t.encode(p.to, f.args), kindAppend
	frame.deferral = p.t.m.deferralOf(f.args)
	if heartbeat(f.args) {
		kind = kindHeartbeat
	}
	if err := p.c.request(header{kind: kind, group: p.t.group}, frame, &f.call, wait); err != nil {
		<-f.slots
		return fmt.Errorf("pipeline of group %d: %w", p.t.group, err)
	}
	return nil
}

// Consumer implements raft.AppendPipeline.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.out }

// Close implements raft.AppendPipeline: answers to come go nowhere.
func (p *pipeline) Close() error {
	p.once.Do(func() {
		p.t.keep(p, false)
		close(p.broken)
	})
	return nil
}

// appendFuture is one append of a pipeline.
type appendFuture struct {
	call    call
	p       *pipeline
	start   time.Time
	args    *raft.AppendEntriesRequest
	resp    *raft.AppendEntriesResponse
	err     error
	done    chan struct{}
	slots   chan struct{} // of which it has one
	free    atomic.Bool   // the slot was freed
	unasked bool          // the mux has sent it, not raft
}

// complete runs on the reader. Raft looks at Success, not at the error, so a
// failed append is one without success.
func (f *appendFuture) complete(body []byte, err error) {
	if err == nil {
		err = decodeResponse(f.resp, body, f.p.c.peerBytes)
	}
	if err != nil {
		*f.resp = raft.AppendEntriesResponse{}
	}
	if !f.resp.Success {
		_ = f.p.Close()
	}
	if err != nil && f.unasked {
		return // raft takes any future for a word of the follower
	}
	f.err = err
	close(f.done)
	select {
	case f.p.out <- f:
	default: // somebody asked the future before it was out, and freed the slot
		_ = f.p.Close()
	}
}

// taken frees the slot.
func (f *appendFuture) taken() {
	if !f.free.Swap(true) {
		<-f.slots
	}
}

// Error implements raft.AppendFuture; it waits for the answer.
func (f *appendFuture) Error() error {
	<-f.done
	f.taken()
	return f.err
}

// Start implements raft.AppendFuture.
func (f *appendFuture) Start() time.Time { return f.start }

// Request implements raft.AppendFuture.
func (f *appendFuture) Request() *raft.AppendEntriesRequest {
	f.taken()
	return f.args
}

// Response implements raft.AppendFuture.
func (f *appendFuture) Response() *raft.AppendEntriesResponse {
	f.taken()
	return f.resp
}
