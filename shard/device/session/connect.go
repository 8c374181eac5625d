package session

import (
	"slices"

	"github.com/cespare/xxhash/v2"
)

// prove is connect for a client that has to have the right to its id.
func (st *State) prove(c *Connect, proof []byte) (Status, []byte) {
	if st.Admit == nil {
		return StatusUnproven, nil
	}
	ok, own := st.Admit(c.Client, proof, st.now)
	if !ok {
		return StatusUnproven, nil
	}
	return st.connect(c, own)
}

// connect gives a session to a connection. What was there before stays, unless the
// client asked for a clean start or its session ends with its connection. Who has proven that the id is its own has the
// session whoever had it before: nobody was asked for a proof then.
func (st *State) connect(c *Connect, own bool) (Status, []byte) {
	if st.Barred != nil && (st.Barred(c.Client) || st.Barred(c.Identity)) {
		return StatusBarred, nil
	}
	c.Waited += st.transit
	s := st.sessions[c.Client]
	if s == nil && st.overtaken(c, nil) {
		return StatusFenced, nil
	}
	if s == nil && c.Durable && c.Expiry > 0 { // the connection limit bounds other sessions
		if !st.Budget.AllowsFor(c.Client) || !st.mayAddStray(c.Client, own) {
			return StatusNoMemory, nil
		}
		st.Budget.Charge(sessionBytes)
	}
	var out Connected
	if s != nil {
		if s.identity != c.Identity && !own {
			return StatusIdentity, nil
		}
		if st.overtaken(c, s) {
			return StatusFenced, nil // the client has connected elsewhere while this one waited for a leader
		}
		st.touch(s)
		st.leaveUnsettled(s)
		if s.connected {
			s.sent = s.last()
			out.Node, out.NodeEpoch, out.Before = s.owner.Node, s.owner.Epoch, s.epoch
		}
		switch {
		case c.Clean || !s.outlives():
			st.end(s)
			s = nil
		case s.connected && s.willDelay == 0:
			st.due(s) // the connection that is taken over ends without a good-bye
		}
	}
	if s == nil {
		if len(st.sessions) >= sessionsMax {
			return StatusFull, nil
		}
		s = &state{client: c.Client, identity: c.Identity, first: 1}
		st.sessions[c.Client] = s
		st.ordered.ReplaceOrInsert(s)
	} else {
		out.Present = true
		st.dropOutdated(s)
	}
	st.disown(s)
	st.serial++
	s.epoch, s.owner = st.serial, st.ownerOf(c.Node, c.NodeEpoch)
	s.since = st.now - c.Waited
	s.identity, s.durable, s.expiry = c.Identity, c.Durable, c.Expiry
	s.limits = limits{count: c.QueueMax, bytes: c.QueueBytes, age: c.QueueAge}
	if !replaysWithoutOverflow(st.level) {
		s.limits.overflow = c.OverflowBytes
	}
	s.will, s.willDelay, s.willAt, s.endAt = pack(c.Will), c.WillDelay, 0, 0
	if st.givenUp[c.Node].Epoch < c.NodeEpoch {
		delete(st.givenUp, c.Node)
	}
	st.own(s)
	st.arm(s)
	out.Epoch, out.First, out.Last, out.Sent, out.WillDue = s.epoch, s.first, s.last(), s.sent, len(st.wills.byClient[c.Client]) > 0
	out.Predecessors = st.replaceUnsettled(c.Client)
	for _, x := range s.received {
		out.Received = append(out.Received, x.id)
	}
	for _, v := range s.subs {
		out.Subs = append(out.Subs, v.Subscription)
	}
	return StatusOK, out.append(nil)
}

// outlives reports whether the session goes on without its connection. An MQTT 5
// client that asks for no clean start and no expiry continues a session, but leaves
// none behind.
func (s *state) outlives() bool { return s.durable && s.expiry > 0 }

// own and disown keep count of a process's connections, and of the members of
// shared groups that are here.
func (st *State) own(s *state) {
	s.connected = true
	s.expiries = nil
	st.owners[s.owner]++
	st.shifted(s)
}

func (st *State) disown(s *state) {
	if !s.connected {
		return
	}
	s.connected = false
	if st.owners[s.owner]--; st.owners[s.owner] <= 0 {
		delete(st.owners, s.owner)
	}
	st.shifted(s)
}

// leaveAs ends a connection whose owner tells what becomes of the will.
func (st *State) leaveAs(s *state, will bool, minDelay int64) {
	if !will {
		s.will = ""
	} else if s.will != "" {
		s.willDelay = max(s.willDelay, minDelay)
	}
	st.leave(s)
}

// attach makes a session its owner's again after the owner was given up.
func (st *State) attach(s *state) {
	if s.connected {
		return
	}
	s.willAt, s.endAt = 0, 0
	st.own(s)
	st.arm(s)
}

// leave ends the connection of a session: its will and its end come in time.
func (st *State) leave(s *state) {
	if !s.connected {
		return
	}
	if !s.outlives() {
		if !replaysWithoutFencing(st.level) {
			st.ended.add(endedSession{xxhash.Sum64String(s.client), s.since})
		}
		st.end(s)
		return
	}
	st.disown(s)
	s.endAt = st.now + s.expiry
	if s.will != "" {
		s.willAt = st.now + min(s.willDelay, s.expiry)
		if s.willDelay == 0 {
			st.due(s)
		}
	}
	st.arm(s)
}

// end removes a session; its will is due at the latest now.
func (st *State) end(s *state) {
	st.due(s)
	st.giveBackQueue(s)
	st.queued -= s.bytes
	st.disown(s)
	for len(s.subs) > 0 {
		st.drop(s, s.subs[len(s.subs)-1].Filter)
	}
	delete(st.backlog, s)
	delete(st.sessions, s.client)
	st.ordered.Delete(s)
}

// Drop ends the session of a client, if it has one, with everything that waits for it.
func (st *State) Drop(client string) {
	if s := st.sessions[client]; s != nil {
		if st.touch(s); s.connected {
			s.sent = s.last() // its node has not reported how far it got
		}
		st.end(s)
	}
}

// Connection is where a client that has a session is connected, "" if it is away.
func (st *State) Connection(client string) (node string, epoch uint64, ok bool) {
	s := st.sessions[client]
	if s != nil && s.connected {
		return s.owner.Node, s.epoch, true
	}
	return "", 0, s != nil
}

// gone ends all connections of a process and its predecessors.
func (st *State) gone(node string, epoch uint64) {
	var lost []string
	for client, s := range st.sessions {
		if s.connected && s.owner.Node == node && s.owner.Epoch <= epoch {
			lost = append(lost, client)
		}
	}
	if len(lost) == 0 {
		return
	}
	st.serial++
	g := GivenUp{Owner{node, epoch}, st.serial}
	st.givenUp[node] = g
	st.effects.GivenUp = append(st.effects.GivenUp, g)
	slices.Sort(lost)
	for _, client := range lost {
		s := st.sessions[client]
		st.touch(s)
		s.sent = s.last() // nobody knows
		st.effects.Gone = append(st.effects.Gone, Gone{Ref{client, s.epoch}, s.identity})
		st.leaveUnsettled(s)
		st.leave(s)
	}
}
