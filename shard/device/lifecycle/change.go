package lifecycle

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

// Bounds of a change. Other components look for each of its devices in their lists, while entries wait.
const (
	DevicesMax     = 100
	ReasonBytesMax = 256
)

// Change gives devices a stage. Active puts them back into service: one that has never sent anything is made again.
type Change struct {
	To      Stage
	Reason  string
	Devices []string
}

// Check refuses what the state must not hold, as a device.ErrInvalid.
func (c *Change) Check() error {
	switch {
	case c.To < Active || c.To > Retired:
		return fmt.Errorf("%w: stage %d cannot be set", device.ErrInvalid, c.To)
	case len(c.Devices) > DevicesMax:
		return fmt.Errorf("%w: %d devices in one change, at most %d", device.ErrInvalid, len(c.Devices), DevicesMax)
	case len(c.Reason) > ReasonBytesMax || !utf8.ValidString(c.Reason) || strings.ContainsFunc(c.Reason, unicode.IsControl):
		return fmt.Errorf("%w: the reason must be one line of at most %d bytes, got %d", device.ErrInvalid, ReasonBytesMax, len(c.Reason))
	}
	for _, id := range c.Devices {
		if !telemetry.ValidDeviceID(id) {
			return fmt.Errorf("%w: invalid device id %.140q", device.ErrInvalid, id)
		}
	}
	return nil
}

// Request is the change as a request.
func (c *Change) Request() []byte {
	b := wire.AppendString(append(device.Request(Kind, feature.Management), byte(c.To)), c.Reason)
	b = wire.AppendUint(b, uint64(len(c.Devices)))
	for _, id := range c.Devices {
		b = wire.AppendString(b, id)
	}
	return b
}

// Outcome is what became of a device. The numbers travel between nodes.
type Outcome byte

// The outcomes.
const (
	Unknown   Outcome = 0
	Changed   Outcome = 1
	Unchanged Outcome = 2
)

// Result is the outcome for a device, and its connection that has to end, if Node is not "". Nothing else ends that where nobody needs
// credentials.
type Result struct {
	Outcome Outcome
	Node    string
	Epoch   uint64
}

// ReadResults reads the response, in the order of the request.
func ReadResults(response []byte) (all []Result, err error) {
	r := wire.NewReader(response)
	for range r.Count(3) {
		all = append(all, Result{Outcome(r.Byte()), r.String(), r.Uint()})
	}
	return all, r.Err()
}

// Apply implements device.Component: the request is a [Change].
func (s *State) Apply(at device.At, request []byte) ([]byte, error) {
	r := wire.NewReader(request)
	c := Change{To: Stage(r.Byte()), Reason: r.String()}
	for range r.Count(1) {
		c.Devices = append(c.Devices, r.String())
	}
	if r.Err() != nil {
		return nil, fmt.Errorf("decode state change: %w", r.Err())
	}
	if err := c.Check(); err != nil {
		return nil, err
	}
	out := wire.AppendUint(nil, uint64(len(c.Devices)))
	for _, id := range c.Devices {
		res := s.change(at, &c, id)
		out = wire.AppendUint(wire.AppendString(append(out, byte(res.Outcome)), res.Node), res.Epoch)
	}
	return out, nil
}

func (s *State) change(at device.At, c *Change, id string) Result {
	if !s.devices.Known(id) {
		return Result{Outcome: Unknown}
	}
	res, old := Result{Outcome: Changed}, s.Of(id)
	if c.To == Active {
		s.Forget(at, id, false)
		if !s.devices.Entered(at, id, Active) && old == nil {
			res.Outcome = Unchanged
		}
		return res
	}
	res.Node, res.Epoch = s.devices.Connection(id)
	if old != nil && old.Stage == c.To {
		if res.Outcome = Unchanged; c.Reason != "" {
			s.put(Record{old.Device, old.Stage, old.Since, c.Reason})
		}
		return res
	}
	s.put(Record{id, c.To, at.Now, c.Reason})
	s.devices.Entered(at, id, c.To)
	return res
}
