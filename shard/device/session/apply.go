package session

import (
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// Apply applies one entry of the log: the leader's clock in microseconds and a
// batch. The answer is for the node that proposed it, see DecodeAnswers.
func (st *State) Apply(now int64, batch []byte) []byte {
	st.advance(now)
	r := wire.NewReader(batch)
	node, epoch, seq := r.String(), r.Uint(), r.Uint()
	o := st.origins[node]
	if node != "" && o != nil && (epoch < o.epoch || epoch == o.epoch && seq <= o.seq) {
		if epoch == o.epoch && seq == o.seq {
			return o.answers
		}
		return wire.AppendUint(nil, 0) // nobody waits for it any more
	}
	n := r.Count(1)
	answers := wire.AppendUint(nil, uint64(n))
	status := StatusOK
	for range n {
		op := r.Blob()
		var body []byte
		if status != StatusRevoked { // the head of a batch rejects all of it
			status, body = st.op(op)
		}
		answers = wire.AppendString(append(answers, byte(status)), body)
	}
	st.transit = 0
	if node != "" && r.Err() == nil {
		if o == nil {
			o = &origin{}
			st.origins[node] = o
		}
		o.epoch, o.seq, o.answers = epoch, seq, answers
	}
	return answers
}

// op applies one operation.
func (st *State) op(b []byte) (Status, []byte) {
	r := wire.NewReader(b)
	kind := opKind(r.Byte())
	switch kind {
	case opConnect:
		c := decodeConnect(r)
		return st.whole(r, func() (Status, []byte) { return st.connect(&c, false) })
	case opProve:
		proof := r.Blob()
		if opKind(r.Byte()) != opConnect {
			return StatusInvalid, nil
		}
		c := decodeConnect(r)
		return st.whole(r, func() (Status, []byte) { return st.prove(&c, proof) })
	case opMessage:
		return st.message(r)
	case opNotice:
		return st.notice(r)
	case opGone:
		node, epoch := r.String(), r.Uint()
		return st.whole(r, func() (Status, []byte) { st.gone(node, epoch); return StatusOK, nil })
	case opWillSent:
		for range r.Count(1) {
			id := r.Uint()
			st.wills.remove(id)
			st.returned.Delete(Will{ID: id})
		}
		return StatusOK, nil
	case opTick:
		return StatusOK, nil
	case opHead:
		return st.head(r)
	case opEndOffline:
		return st.endOffline(r)
	case opTelemetryLost:
		return StatusOK, st.telemetryLost()
	}
	ref := decodeRef(r)
	s := st.sessions[ref.Client]
	if r.Err() != nil {
		return StatusInvalid, nil
	}
	if s != nil && s.epoch != ref.Epoch {
		s = nil
	}
	switch {
	case kind == opConfirm:
		return st.confirm(ref), nil
	case kind == opSettled:
		st.unsettled.remove(ref)
		return StatusOK, nil
	case kind == opDisconnect:
		return st.disconnect(ref, s, r), nil
	case s == nil:
		return StatusFenced, nil
	}
	return st.sessionOp(kind, s, r)
}

// disconnect ends a connection. s is nil if the connection no longer has a session.
func (st *State) disconnect(ref Ref, s *state, r *wire.Reader) Status {
	will := r.Bool()
	minDelay := r.Int()
	expiry := r.Int()
	sent := r.Uint()
	unsettled := r.Len() > 0 && r.Bool()
	if r.Err() == nil && !unsettled {
		st.unsettled.remove(ref)
	}
	if s == nil {
		return StatusFenced
	}
	if r.Err() != nil {
		return StatusInvalid
	}
	st.touch(s)
	if unsettled {
		st.leaveUnsettled(s)
	}
	s.expiry = max(expiry, 0)
	if s.connected {
		s.sent = min(sent, s.last())
		st.leaveAs(s, will, minDelay)
	} else if !will {
		s.will = ""
	}
	return StatusOK
}

// whole runs f if the operation was read to its end.
func (st *State) whole(r *wire.Reader, f func() (Status, []byte)) (Status, []byte) {
	if r.Err() != nil {
		return StatusInvalid, nil
	}
	return f()
}

// sessionOp applies an operation of a session's owner.
func (st *State) sessionOp(kind opKind, s *state, r *wire.Reader) (Status, []byte) {
	st.touch(s)
	switch kind {
	case opAttach:
		return st.reattach(s), nil
	case opSubscribe:
		return st.subscribe(s, r)
	case opAck:
		seq := r.Uint()
		return st.whole(r, func() (Status, []byte) { st.ack(s, seq); return StatusOK, nil })
	case opRelease:
		seq := r.Uint()
		return st.whole(r, func() (Status, []byte) {
			if it := s.item(seq); it != nil && it.QoS == 2 {
				it.Released = true
			}
			return StatusOK, nil
		})
	case opReceive:
		id, takers := uint16(r.Uint()), r.String()
		return st.whole(r, func() (Status, []byte) { return st.receive(s, id, takers) })
	case opDelivered:
		id := uint16(r.Uint())
		return st.whole(r, func() (Status, []byte) {
			for i := range s.received {
				if s.received[i].id == id {
					s.received[i].delivered = true
				}
			}
			return StatusOK, nil
		})
	case opForget:
		id := uint16(r.Uint())
		return st.whole(r, func() (Status, []byte) {
			s.received = slices.DeleteFunc(s.received, func(x receipt) bool { return x.id == id })
			return StatusOK, nil
		})
	case opEnqueue:
		it := decodeItem(r)
		return st.whole(r, func() (Status, []byte) { st.enqueue(s, it); return StatusOK, nil })
	}
	return StatusInvalid, nil
}

// ownerOf is a process whose name is not kept once more for every session.
func (st *State) ownerOf(node string, epoch uint64) Owner {
	for o := range st.owners {
		if o.Node == node {
			return Owner{o.Node, epoch}
		}
	}
	return Owner{node, epoch}
}
