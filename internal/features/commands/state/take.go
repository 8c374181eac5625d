package state

import (
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// Bounds of a Take.
const (
	Window     = 16 // commands that a connection has taken and not settled
	FiltersMax = 16
	// AttemptsMax ends the repeats of a command that restarts its device before that has acknowledged it.
	AttemptsMax = 5

	takeBytesMax = 256 << 10 // beyond this no further payload is added
)

// Take is what a connection on which a device listens asks of the shard: it settles what it has taken before, and takes
// what is next. Without filters it only settles.
type Take struct {
	Device  string
	Holder  uint64 // tells the connection from all others; not 0
	Filters []string
	Settled []Settled
	Skip    []uint64 // numbers of commands that it is sending, or cannot send
	Room    int      // how many it takes at most
	Insist  Doubt    // it has waited for news of these in vain
}

// Settled is what became of a command that was taken.
type Settled struct {
	Seq    uint64
	Fate   Fate
	Reason string // with NotWritten, if the connection is to blame
}

// Fate is what a connection knows of a command.
type Fate byte

// The fates. A connection that ends without knowing says nothing.
const (
	Acknowledged Fate = iota
	Written           // at QoS 0, where nothing more will be known: it is not sent again
	NotWritten        // it waits again

	// The fates of a take with a NamesFilter end the command.
	MappedAcknowledged
	MappedWritten
	Unmappable // its values do not fit the payload of the mapping
)

// Doubt is the commands up to a number that another connection has taken, and not settled. The zero value is none.
type Doubt struct{ Holder, Seq uint64 }

// Taken is the response to a Take.
type Taken struct {
	Commands []*Command
	Doubt    Doubt // stands in the way of further ones
	Now      int64 // by the clock that has set the deadlines
}

// Request encodes it.
func (t *Take) Request() []byte {
	b := appendStrings(wire.AppendUint(wire.AppendString(request(opTake), t.Device), t.Holder), t.Filters)
	b = wire.AppendUint(b, uint64(len(t.Settled)))
	for _, x := range t.Settled {
		b = wire.AppendString(append(wire.AppendUint(b, x.Seq), byte(x.Fate)), x.Reason)
	}
	b = wire.AppendUint(b, uint64(len(t.Skip)))
	for _, seq := range t.Skip {
		b = wire.AppendUint(b, seq)
	}
	return wire.AppendUint(wire.AppendUint(wire.AppendUint(b, uint64(t.Room)), t.Insist.Holder), t.Insist.Seq)
}

func readTake(r *wire.Reader) (t Take, ok bool) {
	t = Take{Device: r.String(), Holder: r.Uint(), Filters: readStrings(r)}
	for range r.Count(3) {
		x := Settled{r.Uint(), Fate(r.Byte()), r.String()}
		if x.Fate > Unmappable || len(x.Reason) > ReasonBytesMax {
			return t, false
		}
		t.Settled = append(t.Settled, x)
	}
	for range r.Count(1) {
		t.Skip = append(t.Skip, r.Uint())
	}
	t.Room, t.Insist = int(min(r.Uint(), Window)), Doubt{r.Uint(), r.Uint()}
	return t, r.Err() == nil && t.Holder != 0 && len(t.Filters) <= FiltersMax
}

// ReadTaken reads the response.
func ReadTaken(response []byte) (Taken, error) {
	r := wire.NewReader(response)
	return Taken{readCommands(r), Doubt{r.Uint(), r.Uint()}, r.Int()}, r.Err()
}

// takeable reports whether some connection may still be given the command.
func (c *Command) takeable() bool { return c.Status == Waiting || c.Status == Sent && c.holder != 0 }

func (s *State) take(at device.At, r *wire.Reader) ([]byte, error) {
	t, ok := readTake(r)
	if !ok {
		return nil, malformed("a command delivery request")
	}
	for _, x := range t.Settled {
		if c, ok := s.byDevice.Get(&Command{Device: t.Device, Seq: x.Seq}); ok {
			s.settle(at, *c, t.Holder, x)
		}
	}
	var out Taken
	if len(t.Filters) > 0 {
		out = s.next(at, &t)
	} else {
		s.ringIfWaiting(at, t.Device) // the connection that has come after it need not wait any longer
	}
	response := wire.AppendUint(wire.AppendUint(appendCommands(nil, out.Commands...), out.Doubt.Holder), out.Doubt.Seq)
	return wire.AppendInt(response, at.Now), nil
}

func (s *State) ringIfWaiting(at device.At, id string) {
	if slices.ContainsFunc(ofDevice(s.open, id), (*Command).takeable) {
		s.ring(at, id)
	}
}

func (s *State) settle(at device.At, c Command, holder uint64, x Settled) {
	if x.Fate > NotWritten {
		s.settleMapped(at, c, holder, x)
		return
	}
	held := c.Status == Sent && c.holder == holder
	switch {
	case x.Fate == Acknowledged && c.Acknowledged == 0: // whoever holds it by now, and even if it has ended
		c.Acknowledged = at.Now
		if c.Status == Sent {
			c.Status, c.holder, c.Updated = Delivered, 0, at.Now
		}
	case !held:
		return
	case x.Fate == Written:
		c.holder = 0
	case x.Fate == NotWritten && c.Attempts > 1: // the attempt before is still in doubt
		c.Attempts, c.holder = c.Attempts-1, nobody
	case x.Fate == NotWritten:
		c.Status, c.Attempts, c.Sent, c.holder = Waiting, 0, 0, 0
		if x.Reason != "" {
			c.Code, c.Reason = CodeUndeliverable, x.Reason
		}
	}
	s.put(&c)
}

// nobody holds a command that may have been written, by a connection that is not known any more.
const nobody = 1

// next hands out the first commands that a connection has subscribed to.
func (s *State) next(at device.At, t *Take) (out Taken) {
	slices.Sort(t.Skip)
	bytes := 0
	names := t.names()
	for _, c := range ofDevice(s.open, t.Device) {
		if _, skip := slices.BinarySearch(t.Skip, c.Seq); skip || !c.takeable() || c.Deadline <= at.Now {
			continue
		}
		if out.Doubt.Holder != 0 { // the rest of what that connection holds is waited for in the same time
			if c.holder == out.Doubt.Holder {
				out.Doubt.Seq = c.Seq
			}
			continue
		}
		if len(out.Commands) == t.Room || bytes >= takeBytesMax {
			break
		}
		others := c.Status == Sent && c.holder != t.Holder
		switch {
		case others && (c.AtMostOnce || names != nil || c.Attempts >= AttemptsMax) || !c.selectedBy(t.Filters, names):
			continue
		case others && (c.holder != t.Insist.Holder || c.Seq > t.Insist.Seq):
			out.Doubt = Doubt{c.holder, c.Seq}
			continue
		case c.holder != t.Holder: // else the response to an earlier request was lost
			c = s.hand(at, *c, t.Holder)
		}
		out.Commands = append(out.Commands, c)
		bytes += len(c.Payload)
	}
	return out
}

func (s *State) hand(at device.At, c Command, holder uint64) *Command {
	if c.Attempts++; c.Attempts == 1 {
		c.Sent = at.Now
	}
	c.Status, c.holder, c.Updated, c.Code, c.Reason = Sent, holder, at.Now, "", ""
	s.put(&c)
	return &c
}
