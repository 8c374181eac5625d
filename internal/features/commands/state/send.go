package state

import (
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

// BatchMax is how many commands one entry makes or cancels, and one tick looks at: about two milliseconds.
const BatchMax = 256

// Outcome is what became of a command for one device.
type Outcome byte

// The outcomes; those from Different on are refusals.
const (
	Created   Outcome = iota
	Unknown           // created, for a device of which nothing was ever heard
	Repeated          // it was there already
	Different         // the device has another command of this id
	QueueFull         // it has OpenMax open ones
	ShardFull
	Retired
	NoMemory // the memory budget is exhausted
)

// Refused reports whether the device does not have the command.
func (o Outcome) Refused() bool { return o >= Different }

// Send is a request that gives a command to at most BatchMax devices of a shard. It ends after timeout.
func Send(spec *Spec, timeout time.Duration, devices []string) []byte {
	b := wire.AppendInt(spec.append(request(opSend)), timeout.Microseconds())
	return appendStrings(b, devices)
}

// ReadSent reads the response, in the order of the request. If that named one device, c is its command of the id, or nil.
func ReadSent(response []byte) (outcomes []Outcome, c *Command, err error) {
	r := wire.NewReader(response)
	for _, o := range r.Blob() {
		outcomes = append(outcomes, Outcome(o))
	}
	if list := readCommands(r); len(list) > 0 {
		c = list[0]
	}
	return outcomes, c, r.Err()
}

func appendStrings(b []byte, list []string) []byte {
	b = wire.AppendUint(b, uint64(len(list)))
	for _, s := range list {
		b = wire.AppendString(b, s)
	}
	return b
}

func readStrings(r *wire.Reader) []string {
	list := make([]string, r.Count(1))
	for i := range list {
		list[i] = r.String()
	}
	return list
}

func (s *State) send(at device.At, r *wire.Reader) ([]byte, error) {
	spec, timeout, devices := readSpec(r), r.Int(), readStrings(r)
	if r.Err() != nil || len(devices) > BatchMax || timeout <= 0 || timeout > TimeoutMax.Microseconds() {
		return nil, malformed("a command")
	}
	if err := spec.Check(); err != nil {
		return nil, err
	}
	for _, id := range devices {
		if !telemetry.ValidDeviceID(id) {
			return nil, fmt.Errorf("invalid device id %.140q: %w", id, device.ErrInvalid)
		}
	}
	s.byID.AscendGreaterOrEqual(&Command{Spec: spec}, func(first *Command) bool {
		if first.equal(spec) {
			spec = first.Spec // one payload for all batches of a fleet
		}
		return false
	})
	outcomes := make([]byte, len(devices))
	for i, id := range devices {
		outcomes[i] = byte(s.create(at, spec, id, timeout))
	}
	response := wire.AppendString(nil, outcomes)
	if len(devices) == 1 {
		if c := s.find(devices[0], spec.ID); c != nil {
			return appendCommands(response, c), nil
		}
	}
	return appendCommands(response), nil
}

func (s *State) create(at device.At, spec *Spec, id string, timeout int64) Outcome {
	c := &Command{Spec: spec, Device: id, Seq: at.Serial(), Created: at.Now, Updated: at.Now, Deadline: at.Now + timeout}
	switch old, _ := s.byID.Get(c); {
	case old != nil && old.equal(spec):
		return Repeated
	case old != nil:
		return Different
	case s.devices.Retired(id):
		return Retired
	case len(ofDevice(s.open, id)) >= OpenMax:
		return QueueFull
	case !s.admits(c):
		return NoMemory
	case !s.room(at.Now, c.size()+spec.size(), s.bytesMax):
		return ShardFull
	}
	c.due = c.nextDue(at.Now)
	s.Budget.Charge(c.size())
	if s.users[spec] == 0 {
		s.Budget.Charge(spec.size())
	}
	s.put(c)
	s.ring(at, id)
	s.tell(at, c)
	if !s.devices.Known(id) {
		return Unknown
	}
	return Created
}

// smallSpecBytes covers a command such as "stop" or "reboot".
const smallSpecBytes = 1024

// admits reports whether the budget allows a command. A known device can always have one small open command.
func (s *State) admits(c *Command) bool {
	if s.Budget.AllowsFor(c.Device) {
		return true
	}
	return s.devices.Known(c.Device) && c.Spec.size() <= smallSpecBytes && len(ofDevice(s.open, c.Device)) == 0
}
