package session

import (
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/mutate"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/internal/protocol/fence"
)

// transitSlack is the part of a batch's apparent transit time that is the error of the sender's estimate, in microseconds.
const transitSlack = 250_000

// overtakenSlack is how much older than a later one a CONNECT must be to count as overtaken by a connection that has ended, in
// microseconds. Clients that do not wait for their CONNACK can have two connections in either order within that time.
const overtakenSlack = 100_000

// Head is the first operation of a batch.
type Head struct {
	fence.Stamp
	// Fenced makes the shard reject the other operations if the term is revoked.
	Fenced bool
	// Sent is the sender's estimate of the shard's clock, or 0 if it has none.
	Sent int64
}

// Append encodes the operation. Its answer is the shard's clock as an int, with StatusOK or StatusRevoked.
func (h *Head) Append(dst []byte) []byte {
	dst = h.Stamp.Append(append(dst, byte(opHead)))
	return wire.AppendInt(wire.AppendBool(dst, h.Fenced), h.Sent)
}

func (st *State) head(r *wire.Reader) (Status, []byte) {
	h := Head{Stamp: fence.DecodeStamp(r), Fenced: r.Bool(), Sent: r.Int()}
	if r.Err() != nil {
		return StatusInvalid, nil
	}
	if h.Sent > 0 {
		st.transit = max(0, st.now-h.Sent-transitSlack)
	}
	st.terms = st.terms.With(h.Term)
	clock := wire.AppendInt(nil, st.now)
	if st.CheckStamp(h.Stamp) != nil && h.Fenced {
		return StatusRevoked, clock
	}
	return StatusOK, clock
}

// CheckStamp records the revocations of a stamp, and returns fence.ErrRevoked if its own term is revoked.
func (st *State) CheckStamp(s fence.Stamp) error {
	st.revoked = st.revoked.Merge(s.Revoked)
	if st.revoked.Covers(s.Term) {
		return fence.ErrRevoked
	}
	return nil
}

// termOf returns the latest term in which a process can have confirmed a connection with this shard.
func (st *State) termOf(o Owner) fence.Term {
	latest := st.terms[o.Node]
	switch {
	case latest.Epoch == o.Epoch:
		return latest
	case latest.Epoch > o.Epoch: // the process has ended, and no longer needs any term
		return fence.Term{Node: o.Node, Epoch: latest.Epoch}
	}
	return fence.Term{Node: o.Node, Epoch: o.Epoch, Number: 1}
}

// leaveUnsettled records that operations of the session's connection may still be on their way.
func (st *State) leaveUnsettled(s *state) {
	if !replaysWithoutFencing(st.level) && s.connected {
		st.unsettled.add(unsettledConn{Ref: Ref{s.client, s.epoch}, owner: s.owner, at: st.now, hadWill: s.will != ""})
	}
}

// replaceUnsettled marks the earlier connections of a client as replaced, and returns them.
func (st *State) replaceUnsettled(client string) []Predecessor {
	var out []Predecessor
	for _, c := range st.unsettled.of(client) {
		if !c.replaced() {
			c.term = st.termOf(c.owner)
			st.unsettled.byRef.ReplaceOrInsert(c)
		}
		out = append(out, Predecessor{Epoch: c.Epoch, Term: c.term})
	}
	return out
}

// expireUnsettled forgets the connections whose nodes have not settled them in time. Later connections can no longer
// learn of them, so the shard revokes their terms itself.
func (st *State) expireUnsettled() {
	for c, ok := st.unsettled.popExpired(st.now); ok; c, ok = st.unsettled.popExpired(st.now) {
		if !c.replaced() {
			c.term = st.termOf(c.owner)
		}
		st.revoked = st.revoked.With(c.term)
	}
}

// confirm reports whether no later connection of the client has begun.
func (st *State) confirm(ref Ref) Status {
	if s := st.sessions[ref.Client]; s != nil && s.epoch == ref.Epoch && s.connected {
		return StatusOK
	}
	if c, ok := st.unsettled.get(ref); ok && !c.replaced() {
		return StatusOK
	}
	return StatusFenced
}

// reattach is attach, unless the connection's will has been published.
func (st *State) reattach(s *state) Status {
	if !replaysWithoutFencing(st.level) && !s.connected {
		ref := Ref{s.client, s.epoch}
		c, known := st.unsettled.get(ref)
		if (!known || c.hadWill && s.will == "") && !mutate.On(mutate.AttachAfterWill) {
			return StatusGivenUp
		}
		st.unsettled.remove(ref)
	}
	st.attach(s)
	return StatusOK
}

// overtaken reports whether the client has begun a later connection than that of c. s is nil without a session.
func (st *State) overtaken(c *Connect, s *state) bool {
	arrived := st.now - c.Waited
	if s != nil && s.connected && arrived < s.since && s.owner != (Owner{c.Node, c.NodeEpoch}) {
		return true
	}
	if replaysWithoutFencing(st.level) || mutate.On(mutate.LateConnect) {
		return false
	}
	if s != nil {
		return arrived+overtakenSlack < s.since
	}
	return arrived+overtakenSlack < st.ended.since(c.Client)
}

// Predecessor is an earlier connection of a client whose operations may still be on their way.
type Predecessor struct {
	Epoch uint64     // of its session
	Term  fence.Term // revoking it stops those operations
}

// AppendConfirm encodes the question whether a connection is still the latest of its client. If not, the status is StatusFenced.
func AppendConfirm(dst []byte, ref Ref) []byte { return ref.append(dst, opConfirm) }

// AppendSettled encodes that all operations of an ended connection have an outcome.
func AppendSettled(dst []byte, ref Ref) []byte { return ref.append(dst, opSettled) }

// MarkUnsettled extends the result of AppendDisconnect: operations of the connection are still on their way.
func MarkUnsettled(disconnect []byte) []byte { return wire.AppendBool(disconnect, true) }

// AppendTelemetryLost encodes that acknowledged telemetry may not have reached this shard. DecodeLoss reads the answer.
func AppendTelemetryLost(dst []byte) []byte { return append(dst, byte(opTelemetryLost)) }

// Loss names the durable sessions that subscribe to telemetry.
type Loss struct {
	Sessions int
	Clients  []string // the first lossClientsMax of them
}

// lossClientsMax keeps the text of an alarm readable.
const lossClientsMax = 20

// telemetryLost interrupts the connected subscribers of telemetry, and names all of them.
func (st *State) telemetryLost() []byte {
	var clients []string
	count := 0
	for s := range st.from("") {
		if !slices.ContainsFunc(s.subs, func(v *sub) bool { return v.QoS > 0 && MatchesTelemetry(v.Filter) }) {
			continue
		}
		count++
		if count <= lossClientsMax {
			clients = append(clients, s.client)
		}
		if s.connected {
			st.effects.Interrupted = append(st.effects.Interrupted, Hint{Owner: s.owner, Client: s.client, Epoch: s.epoch})
		}
	}
	answer := wire.AppendUint(wire.AppendUint(nil, uint64(count)), uint64(len(clients)))
	for _, client := range clients {
		answer = wire.AppendString(answer, client)
	}
	return answer
}

// DecodeLoss reads the answer to AppendTelemetryLost.
func DecodeLoss(answer []byte) (Loss, error) {
	r := wire.NewReader(answer)
	loss := Loss{Sessions: int(min(r.Uint(), sessionsMax))}
	for range r.Count(1) {
		loss.Clients = append(loss.Clients, r.String())
	}
	return loss, r.Err()
}
