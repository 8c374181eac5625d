package fencing

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"
)

// rivalTimeout is how long a connection must outlive the first contact of another process to prove that its own process runs,
// where no ping does: three times the silence after which the transport closes it.
const rivalTimeout = 15 * time.Second

// Contact is an authenticated connection that carries no frames yet.
type Contact struct {
	Peer        string
	Dialed      bool // by this node
	Visitor     bool // a command that speaks for a stopped node, and exchanges no messages
	Send        func([]byte) error
	Receive     func() ([]byte, error)
	Established []Connection // with the same peer id
}

// Connection is an open connection with a peer.
type Connection struct {
	Process uint64    // as Admit returned it
	Quiet   bool      // a ping is overdue
	Alive   time.Time // the process is known to have run at this time or later; may be zero
}

// View is the cluster as one node sees it, without a stale peer.
type View struct {
	Version   uint64   `json:"version"`   // of the registry; a higher one is more recent
	Members   []string `json:"members"`   // all registered peers
	Connected []string `json:"connected"` // those that this node is connected to, and itself
	Quorum    bool     `json:"quorum"`    // they are a majority in every group of the stale peer
	Led       bool     `json:"led"`       // every such group that runs on this node has a leader
}

// message is one turn of the exchange, see FORMAT.md.
type message struct {
	// About the sender.
	State      state  `json:"state"`
	Mark       mark   `json:"mark"`
	Addr       string `json:"addr"`
	Serving    bool   `json:"serving,omitempty"`
	Objections int    `json:"objections,omitempty"`
	Alarm      string `json:"alarm,omitempty"`
	Checked    mark   `json:"checked,omitzero"`   // the receiver's Seen, which the sender has reached
	Overrule   bool   `json:"overrule,omitempty"` // it has not reached that, but serves: the receiver is stale

	// About the receiver.
	Seen  mark   `json:"seen,omitzero"`
	Rival *rival `json:"rival,omitempty"`
	View  *View  `json:"view,omitempty"`
}

// rival is another process with the receiver's peer id, to which the sender is connected.
type rival struct {
	Addr  string `json:"addr"`
	Alive bool   `json:"alive,omitempty"` // it has run at the same time as the receiver
}

var (
	errInactive = errors.New("one of the two nodes is starting or fenced")
	errRival    = errors.New("another process with the same node id is connected")
)

// Admit runs the exchange on a connection: dialer, acceptor, dialer. It returns the id of the peer's process if the connection may
// be used, and may wait for a write to the log.
func (f *Fence) Admit(c *Contact) (process uint64, err error) {
	if c.Visitor {
		return 0, f.admitVisitor(c)
	}
	defer f.save(false)
	var in, out *message
	for turn := range 3 {
		if c.Dialed == (turn != 1) {
			out = f.reply(c, in)
			err = send(c, out)
		} else {
			in, err = receive(c)
		}
		if err != nil {
			return 0, fmt.Errorf("compare start records with %s: %w", c.Peer, err)
		}
	}
	if !c.Dialed {
		last := f.reply(c, in) // not sent: it only adds objections to those that were
		out.State, out.Rival, out.Overrule = last.State, cmp.Or(out.Rival, last.Rival), out.Overrule || last.Overrule
	}
	return in.Mark.ID, f.conclude(c.Peer, in, out)
}

// admitVisitor refuses a visitor while its node runs.
func (f *Fence) admitVisitor(c *Contact) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.state != active {
		return errInactive
	}
	if slices.ContainsFunc(c.Established, func(e Connection) bool { return e.Process != 0 && !e.Quiet }) {
		return errRival
	}
	return nil
}

func send(c *Contact, m *message) error {
	b, err := json.Marshal(m)
	if err != nil {
		return err
	}
	return c.Send(b)
}

func receive(c *Contact) (*message, error) {
	b, err := c.Receive()
	if err != nil {
		return nil, err
	}
	m := &message{}
	return m, json.Unmarshal(b, m)
}

// reply evaluates the peer's latest message, nil before its first, and returns the next one of this node.
func (f *Fence) reply(c *Contact, in *message) *message {
	out := &message{Addr: f.cfg.Addr, Serving: f.deps.Serving()}
	if in != nil && in.State == stale {
		out.View = f.deps.View(c.Peer)
	}
	f.mu.Lock()
	before := f.state
	if in != nil {
		out.Rival = f.rivalOf(c, in, time.Now())
		f.evaluate(c.Peer, in, out)
	}
	out.State, out.Mark, out.Objections, out.Alarm = f.state, f.own(), len(f.objections), f.alarm
	out.Serving = out.Serving && f.state == active
	if seen := f.marks.find(c.Peer); seen != nil {
		out.Seen = *seen
	}
	f.mu.Unlock()
	if before == active && out.State != active {
		f.deps.Fenced()
	}
	return out
}

// rivalOf finds another process with the sender's peer id; mu is held.
func (f *Fence) rivalOf(c *Contact, in *message, now time.Time) (r *rival) {
	f.expire(now)
	v := f.rejected[in.Mark.ID]
	if v == nil {
		v = &visitor{first: now}
		f.rejected[in.Mark.ID] = v
	}
	v.last, v.alarm = now, in.Alarm
	addr := f.addrs[c.Peer]
	for _, e := range c.Established {
		// A machine that has lost power leaves its connections open. Its successor at the same address need not wait for their end.
		if e.Process == in.Mark.ID || e.Quiet && (addr == in.Addr || e.Process == 0) {
			continue
		}
		if r == nil {
			r = &rival{Addr: cmp.Or(addr, "its registered address")}
		}
		r.Alive = r.Alive || e.Alive.After(v.first) || !e.Quiet && now.Sub(v.first) > rivalTimeout
	}
	return r
}

// evaluate applies the peer's statements about this process; mu is held.
func (f *Fence) evaluate(peer string, in, out *message) {
	switch {
	case in.Rival != nil: // its mark is that of the other process, and says nothing about this one yet
		if in.Rival.Alive && f.state != duplicate {
			f.state = duplicate
			f.alarm = fmt.Sprintf("node %s is running twice, at %s and at %s, and the process at %[3]s is refused: stop it. To use it as another node, give it its own node.id and an empty data directory",
				f.cfg.Node, in.Rival.Addr, f.cfg.Addr)
			f.logger.Error("another process is running with a copy of this data directory; this one is refused", "other", in.Rival.Addr, "addr", f.cfg.Addr, "reported_by", peer)
		}
	case in.Overrule:
		f.marks.remove(peer)
		f.unsaved.starts = true
		f.history.diverged = true
		f.fence(peer)
	case in.Seen == mark{} || f.history.contains(in.Seen):
		out.Checked = in.Seen
	case f.state == active && out.Serving && !in.Serving:
		out.Overrule = true
	default:
		f.objections[peer] = in.Seen.Start
		f.fence(peer)
	}
}

// fence makes this directory stale; mu is held.
func (f *Fence) fence(peer string) {
	if !f.history.stale {
		f.history.stale, f.unsaved.history = true, true
		f.logger.Error("this node does not vote", "err", &StaleError{Diverged: f.history.diverged}, "reported_by", peer)
	}
	if f.state != duplicate {
		f.state = stale
	}
}

// conclude decides on a connection by the last message of each side, and records the peer's start if it is admitted.
func (f *Fence) conclude(peer string, in, out *message) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.answers != nil {
		f.answers[peer] = in
	}
	if in.Rival != nil || out.Rival != nil {
		return errRival
	}
	if in.State != active || out.State != active || in.Overrule || out.Overrule {
		return errInactive
	}
	if !f.advance(peer, in.Mark) {
		if known := f.marks.find(peer); known != nil && !known.sameStart(in.Checked) {
			return errRival // it was admitted during this exchange
		}
		f.marks.put(peer, in.Mark)
		f.unsaved.starts = true
	}
	f.addrs[peer] = in.Addr
	delete(f.rejected, in.Mark.ID)
	return nil
}
