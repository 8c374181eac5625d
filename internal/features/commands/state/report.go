package state

import (
	"bytes"
	"fmt"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// Report is what a device says of a command.
type Report struct {
	Device, ID   string
	Status       Status
	Code, Reason string
	Result       []byte // JSON; without one, that of an earlier report stays
}

// Refusal is why a report is not taken, with a code of AWS. The zero value is none.
type Refusal struct{ Code, Message string }

// Request encodes it.
func (p *Report) Request() []byte {
	b := append(wire.AppendString(wire.AppendString(request(opReport), p.Device), p.ID), byte(p.Status))
	return wire.AppendString(wire.AppendString(wire.AppendString(b, p.Code), p.Reason), p.Result)
}

// ReadReported reads the response.
func ReadReported(response []byte) (Refusal, error) {
	r := wire.NewReader(response)
	return Refusal{r.String(), r.String()}, r.Err()
}

func (s *State) report(at device.At, r *wire.Reader) ([]byte, error) {
	p := Report{r.String(), r.String(), readStatus(r), r.String(), r.String(), own(r.Blob())}
	if r.Err() != nil || !p.Status.Reportable() || len(p.Code) > CodeBytesMax || len(p.Reason) > ReasonBytesMax || len(p.Result) > ResultBytesMax {
		return nil, malformed("a command report")
	}
	refusal := s.record(at, &p)
	return wire.AppendString(wire.AppendString(nil, refusal.Code), refusal.Message), nil
}

func (s *State) record(at device.At, p *Report) Refusal {
	// Results may use as much again as commands: those that were sent are not refused for those that wait. Making room
	// may let the very command go, so it comes first.
	fits := p.Result == nil || s.room(at.Now, len(p.Result), 2*s.bytesMax)
	old := s.find(p.Device, p.ID)
	if old == nil {
		return Refusal{"ResourceNotFound", fmt.Sprintf("device %s has no command %s", p.Device, p.ID)}
	}
	if !old.Ended() && old.Deadline <= at.Now { // the tick is still to come
		old = s.expire(at, *old)
	}
	c := *old
	switch {
	case c.Reported && c.Status == p.Status && c.Code == p.Code && c.Reason == p.Reason && (p.Result == nil || bytes.Equal(c.Result, p.Result)):
		return Refusal{} // a repeat
	case c.Ended() && p.Status == InProgress:
		return Refusal{"InvalidStateTransition", fmt.Sprintf("command %s is %s and cannot become IN_PROGRESS: do not execute it", c.ID, c.Status)}
	case c.Reported || c.Status == Canceled && c.Attempts == 0:
		return Refusal{"TerminalStateReached", fmt.Sprintf("command %s is %s, which is final", c.ID, c.Status)}
	case !fits:
		return Refusal{"RequestThrottled", fmt.Sprintf("no space for a result of %d bytes: report again later, or without the result", len(p.Result))}
	}
	if c.Acknowledged == 0 {
		c.Acknowledged = at.Now
	}
	if p.Result != nil {
		c.Result = p.Result
	}
	if c.Reported = p.Status.Ended(); c.Reported {
		s.end(at, c, p.Status, p.Code, p.Reason)
	} else {
		c.Status, c.Code, c.Reason, c.Updated, c.holder = InProgress, p.Code, p.Reason, at.Now, 0
		s.put(&c)
		if old.Status != InProgress {
			s.tell(at, &c)
		}
	}
	if old.Status == Sent { // a doubt is over
		s.ringIfWaiting(at, c.Device)
	}
	return Refusal{}
}
