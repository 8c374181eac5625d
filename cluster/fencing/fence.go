package fencing

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/tick"
	"github.com/sluice-iot/sluice/internal/lib/wire"
)

const (
	// markInterval is how often a changed position is sent, and received ones are saved. It is the transport's ping interval, so
	// an idle node does not wake up for it.
	markInterval = 500 * time.Millisecond
	// contactExpiry is how long the latest contact of a rejected process counts. It probes about once a second.
	contactExpiry = 6 * time.Second
	// outdatedFor is how long a node that has resumed leaves leadership to others: several rounds of elections.
	outdatedFor = 30 * time.Second
)

// state is the state of a process, see the package comment. The values are part of the format.
type state string

const (
	starting  state = "starting"
	active    state = "active"
	duplicate state = "duplicate"
	stale     state = "stale"
)

// Config identifies the node.
type Config struct {
	Node   string // id, for messages
	Peer   string // id and incarnation
	Addr   string // at which peers reach this process
	Joined bool   // this incarnation has been part of a cluster
}

// Deps are the parts of the node that a Fence uses. None of the functions may block.
type Deps struct {
	Store    Store
	Position func() uint64 // of the log; durable, and never decreasing
	Full     func() bool   // the log has no room to spare
	// Serving reports whether the node has joined its cluster and knows the leader of the meta group.
	Serving func() bool
	// View describes the cluster without a peer, which may be this node; nil if this node knows no cluster.
	View func(peer string) *View
	// Fenced is called when an active process is rejected. It must end the process's connections and start over.
	Fenced func()
}

// Fence decides which connections of one process may be used.
type Fence struct {
	logger *slog.Logger
	cfg    Config
	deps   Deps

	saving sync.Mutex // over writes to the Store, which happen in the order of the changes

	mu         sync.Mutex
	state      state
	history    history
	marks      marks
	unsaved    changes
	addrs      map[string]string   // of the active process of each peer
	rejected   map[uint64]*visitor // by process
	answers    map[string]*message // of the present round of probes, by peer; nil when active
	objections map[string]uint64   // number of the start that a peer has recorded and this directory lacks, by peer
	alarm      string              // why this process is not active
	resumedAt  time.Time
}

// changes says which records differ from the Store.
type changes struct {
	history   bool
	starts    bool // of peers
	positions bool // of peers
}

// visitor is a process of a peer that has made contact and was not admitted.
type visitor struct {
	first, last time.Time
	alarm       string
}

// Open records a new start in the store. The first start of a new data directory is active at once; others need Await.
func Open(logger *slog.Logger, cfg Config, deps Deps) (*Fence, error) {
	f := &Fence{
		logger: logger, cfg: cfg, deps: deps, state: starting,
		addrs: map[string]string{}, rejected: map[uint64]*visitor{}, objections: map[string]uint64{},
	}
	h := &f.history
	if err := errors.Join(load(deps.Store, keyHistory, h.decode), load(deps.Store, keyMarks, f.marks.decode)); err != nil {
		return nil, err
	}
	this := mark{Start: 1, ID: rand.Uint64() | 1, Position: deps.Position()}
	switch {
	case len(h.starts) > 0:
		this.Start = h.current().Start + 1
	case !cfg.Joined:
		f.state, h.addr = active, cfg.Addr
	}
	if h.stale {
		f.state = stale
	}
	h.starts = append(h.starts[max(0, len(h.starts)+1-startsMax):], this)
	f.unsaved.history = true
	f.save(false)
	return f, nil
}

// save writes the changed records; changed positions alone only if positions is set. A failure does not stop the node: a broken
// log ends the process anyway, and a full one must not keep it from voting. The next call tries again.
func (f *Fence) save(positions bool) {
	f.saving.Lock()
	defer f.saving.Unlock()
	f.mu.Lock()
	var own, others []byte
	if f.unsaved.history {
		own, f.unsaved.history = f.history.encode(), false
	}
	if f.unsaved.starts || positions && f.unsaved.positions {
		others, f.unsaved.starts, f.unsaved.positions = f.marks.encode(), false, false
	}
	f.mu.Unlock()
	f.write(keyHistory, own, &f.unsaved.history)
	f.write(keyMarks, others, &f.unsaved.positions)
}

func (f *Fence) write(key string, value []byte, unsaved *bool) {
	if value == nil {
		return
	}
	if err := f.deps.Store.Set([]byte(key), value); err != nil {
		f.logger.Warn("cannot record node starts in the log", "err", err)
		f.mu.Lock()
		*unsaved = true
		f.mu.Unlock()
	}
}

// own is the present mark of this process; mu is held.
func (f *Fence) own() mark {
	m := f.history.current()
	m.Position = f.deps.Position()
	return m
}

// Run passes this node's mark to broadcast whenever it has changed, and saves those of the peers, until ctx ends.
// broadcast sends it to the Observe of all connected peers, and must not block.
func (f *Fence) Run(ctx context.Context, broadcast func([]byte)) {
	ticker := tick.New(markInterval)
	defer ticker.Stop()
	var sent mark
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-ticker.Next():
		}
		f.mu.Lock()
		now := f.own()
		f.mu.Unlock()
		if now != sent {
			sent = now
			broadcast(appendMark([]byte{recordVersion}, now))
		}
		if !f.deps.Full() { // the reserve of the log is for votes
			f.save(true)
		}
	}
}

// Observe takes a mark that a peer has broadcast. It does not block.
func (f *Fence) Observe(peer string, body []byte) error {
	var m mark
	if err := decodeRecord(body, func(r *wire.Reader) { m = readMark(r) }); err != nil {
		return fmt.Errorf("decode the mark of %s: %w", peer, err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.advance(peer, m)
	return nil
}

// advance raises the position of a peer's recorded start, and reports whether m is of that start; mu is held.
func (f *Fence) advance(peer string, m mark) bool {
	known := f.marks.find(peer)
	if known == nil || !known.sameStart(m) {
		return false
	}
	if m.Position > known.Position {
		known.Position, f.unsaved.positions = m.Position, true
	}
	return true
}

// Outdated reports whether this node has just resumed from an older copy, so that other replicas should lead.
func (f *Fence) Outdated() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return !f.resumedAt.IsZero() && time.Since(f.resumedAt) < outdatedFor
}

// Alarms describe this process and those of peers while they are fenced, in the same words on every node.
func (f *Fence) Alarms() (out []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.expire(time.Now())
	out = append(out, f.alarm)
	for _, v := range f.rejected {
		out = append(out, v.alarm)
	}
	slices.Sort(out)
	return slices.DeleteFunc(out, func(text string) bool { return text == "" })
}

// expire forgets rejected processes that no longer make contact; mu is held.
func (f *Fence) expire(now time.Time) {
	for id, v := range f.rejected {
		if now.Sub(v.last) > contactExpiry {
			delete(f.rejected, id)
		}
	}
}
