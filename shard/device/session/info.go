package session

import (
	"iter"
	"strings"
)

// Info is what an operator wants to know of a session.
type Info struct {
	Client    string
	Identity  string `json:",omitempty"`
	Epoch     uint64
	Node      string // peer id of the owner, or of the last one
	Connected bool
	Durable   bool  // outlives its connection
	Since     int64 // when its last CONNECT came in
	Expiry    int64 // how long it outlives the connection
	Ends      int64 `json:",omitempty"` // when that is over; 0 while the client is connected

	Subscriptions int `json:",omitempty"` // of a durable session, like all below
	Queued        int `json:",omitempty"` // messages that the client has not acknowledged
	QueuedBytes   int `json:",omitempty"`

	// Only where it is asked for.
	Subs      []Subscription `json:",omitempty"`
	Will      *Message       `json:",omitempty"`
	WillDelay int64          `json:",omitempty"`
}

// Selection is a question for sessions in the order of their client ids. The zero value of a
// field selects everything.
type Selection struct {
	IDs      []string `json:",omitempty"` // these alone, in place of those behind After
	After    string   `json:",omitempty"`
	Limit    int      `json:",omitempty"`
	Prefix   string   `json:",omitempty"` // of the client id
	Contains string   `json:",omitempty"` // a part of the client id

	Node               string `json:",omitempty"` // peer id
	Connected, Durable *bool  `json:",omitempty"`

	Whole bool `json:",omitempty"` // with subscriptions and will
}

// Named reports whether a client id is one of those selected.
func (q *Selection) Named(client string) bool {
	return client > q.After && strings.HasPrefix(client, q.Prefix) && strings.Contains(client, q.Contains)
}

// Clients lists the client ids that a selection may concern, in no order.
func (st *State) Clients(q *Selection) []string {
	out := make([]string, 0, len(st.sessions))
	for id := range st.sessions {
		if q.Named(id) {
			out = append(out, id)
		}
	}
	return out
}

// from iterates over the sessions in order, starting at a client ID.
func (st *State) from(client string) iter.Seq[*state] {
	return func(yield func(*state) bool) { st.ordered.AscendGreaterOrEqual(&state{client: client}, yield) }
}

// scan examines up to n sessions, starting at a client ID, and returns the IDs that q names. next is where to
// continue, or "" at the end.
func (st *State) scan(q *Selection, start string, n int) (ids []string, next string) {
	for s := range st.from(start) {
		if !strings.HasPrefix(s.client, q.Prefix) {
			break
		}
		if n--; n < 0 {
			return ids, s.client
		}
		if q.Named(s.client) {
			ids = append(ids, s.client)
		}
	}
	return ids, ""
}

// Describe appends the sessions of some clients as far as they are selected.
func (st *State) Describe(dst []Info, clients []string, q *Selection) []Info {
	for _, id := range clients {
		s := st.sessions[id]
		if s == nil || q.Node != "" && s.owner.Node != q.Node || q.Connected != nil && s.connected != *q.Connected || q.Durable != nil && s.outlives() != *q.Durable {
			continue
		}
		x := Info{Client: s.client, Identity: s.identity, Epoch: s.epoch, Node: s.owner.Node, Connected: s.connected, Durable: s.outlives(),
			Since: s.since, Expiry: s.expiry, Ends: s.endAt, Subscriptions: len(s.subs), Queued: s.live, QueuedBytes: s.bytes}
		if q.Whole {
			for _, v := range s.subs {
				x.Subs = append(x.Subs, v.Subscription)
			}
			if s.will != "" {
				x.Will, x.WillDelay = s.will.unpack(), s.willDelay
			}
		}
		dst = append(dst, x)
	}
	return dst
}

// CompareTopics is the order in which retained messages are read: a topic comes right before all
// that is below it.
func CompareTopics(a, b string) int {
	switch {
	case a == b:
		return 0
	case topicLess(a, b):
		return -1
	}
	return 1
}
