package state

import (
	"time"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

const (
	// ringFirst is when the bell rings again for a command that nobody has taken; from then on whenever its age has grown
	// fourfold. A ring is lost only with the connection between two nodes.
	ringFirst = 2 * time.Second
	// letGoEvery rounds the times at which commands that have ended are let go, so that one entry does it for many.
	letGoEvery = time.Minute
	// ticksMax bounds the timers of one tick. The next one comes a quarter of a second later.
	ticksMax = 4 * BatchMax
)

// nextDue is when an open command needs the clock.
func (c *Command) nextDue(now int64) int64 {
	if !c.takeable() {
		return c.Deadline
	}
	return min(c.Deadline, now+max(ringFirst.Microseconds(), 3*(now-c.Created)))
}

func (s *State) end(at device.At, c Command, status Status, code, reason string) *Command {
	c.Status, c.Code, c.Reason, c.Updated, c.holder = status, code, reason, at.Now, 0
	c.due = at.Now + KeepFor.Microseconds()
	s.put(&c)
	s.tell(at, &c)
	return &c
}

func (s *State) expire(at device.At, c Command) *Command {
	switch {
	case c.Status == Waiting && c.Code == CodeUndeliverable:
		return s.end(at, c, TimedOut, c.Code, c.Reason)
	case c.Status == Waiting:
		return s.end(at, c, TimedOut, CodeNotDelivered, "no client had subscribed to it by the deadline; it was not sent")
	case c.Status == Sent:
		return s.end(at, c, TimedOut, CodeNoResponse, "it was sent, and not acknowledged by the deadline")
	}
	return s.end(at, c, TimedOut, CodeNoResponse, "the device has it, and had not reported an end by the deadline")
}

// Due implements device.Component.
func (s *State) Due(now, _ int64) bool {
	if c, ok := s.timers.Min(); ok && c.due <= now {
		return true
	}
	c, ok := s.ended.Min()
	return ok && c.due <= now-now%letGoEvery.Microseconds()
}

// Tick implements device.Component.
func (s *State) Tick(at device.At, _ int64) {
	for range ticksMax {
		first, ok := s.timers.Min()
		if !ok || first.due > at.Now {
			break
		}
		c := *first
		if c.Deadline <= at.Now {
			s.expire(at, c)
			continue
		}
		c.due = c.nextDue(at.Now)
		s.put(&c)
		if c.takeable() {
			s.ring(at, c.Device)
		}
	}
	for range ticksMax {
		c, ok := s.ended.Min()
		if !ok || c.due > at.Now {
			break
		}
		s.remove(c)
	}
}

// Cancel is a request that takes a command back if it waits, and with force any that is open. The response is the command
// as it is afterwards, if there is one.
func Cancel(dev, id string, force bool) []byte {
	return wire.AppendBool(wire.AppendString(wire.AppendString(request(opCancel), dev), id), force)
}

// CancelAll is Cancel for the commands of an id to BatchMax devices behind one. The response is the device behind which to go
// on, empty at the end.
func CancelAll(id, after string, force bool) []byte {
	return wire.AppendBool(wire.AppendString(wire.AppendString(request(opCancelAll), after), id), force)
}

func (s *State) cancel(at device.At, r *wire.Reader) ([]byte, error) {
	dev, id, force := r.String(), r.String(), r.Bool()
	if r.Err() != nil {
		return nil, malformed("a cancellation")
	}
	if c := s.find(dev, id); c != nil {
		return appendCommands(nil, s.takeBack(at, c, force)), nil
	}
	return appendCommands(nil), nil
}

func (s *State) cancelAll(at device.At, r *wire.Reader) ([]byte, error) {
	after, id, force := r.String(), r.String(), r.Bool()
	if r.Err() != nil {
		return nil, malformed("a cancellation")
	}
	var list []*Command
	s.byID.AscendGreaterOrEqual(&Command{Spec: &Spec{ID: id}, Device: after + "\x00"}, func(c *Command) bool {
		if c.ID == id {
			list = append(list, c)
		}
		return c.ID == id && len(list) < BatchMax
	})
	for _, c := range list {
		s.takeBack(at, c, force)
	}
	if len(list) < BatchMax {
		return nil, nil
	}
	return []byte(list[len(list)-1].Device), nil
}

func (s *State) takeBack(at device.At, c *Command, force bool) *Command {
	switch {
	case c.Status == Waiting:
		return s.end(at, *c, Canceled, CodeCanceled, "it was not sent")
	case force && !c.Ended():
		return s.end(at, *c, Canceled, CodeCanceled, "it had been sent: the device may carry it out")
	}
	return c
}

// Retire cancels the open commands of a device that an operator retires.
func (s *State) Retire(at device.At, id string) {
	for _, c := range ofDevice(s.open, id) {
		s.end(at, *c, Canceled, CodeRetired, "the device was retired")
	}
}

// EndRestored ends the open commands in the state of a backup. They may have been executed or canceled since.
// It runs outside the log, so it publishes no events.
func (s *State) EndRestored(now int64) (ended int) {
	const reason = "it was open in the restored backup, so its outcome is unknown; it is not sent again"
	return s.endUnknown(now, reason, func(*Command) bool { return true })
}

// EndBefore is EndRestored for the commands that were sent before a rollback was detected.
func (s *State) EndBefore(now, before int64) {
	const reason = "it was open when the cluster was rolled back or recovered, so its outcome is unknown; it is not sent again"
	s.endUnknown(now, reason, func(c *Command) bool { return c.Created < before })
}

func (s *State) endUnknown(now int64, reason string, selects func(*Command) bool) (ended int) {
	var open []Command
	s.open.Ascend(func(c *Command) bool {
		open = append(open, *c)
		return true
	})
	for _, c := range open {
		if !selects(&c) {
			continue
		}
		c.Status = TimedOut
		c.Code = CodeRestored
		c.Reason = reason
		c.Updated = now
		c.holder = 0
		c.due = now + KeepFor.Microseconds()
		s.put(&c)
		ended++
	}
	return ended
}
