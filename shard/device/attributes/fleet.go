package attributes

import (
	"fmt"
	"strings"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

// Fleet are the attributes of a device that operators alone set, see telemetry.FleetPrefix.
type Fleet struct {
	Revision   uint64 // of all its attributes; 0 of a device that is not known
	Attributes map[string]string
}

// fleetRequest begins a question for many devices. No device id does.
const fleetRequest = 0

// FleetRequest asks for the Fleet of each device that has another revision than the known one.
func FleetRequest(known map[string]uint64) []byte {
	b := wire.AppendUint([]byte{fleetRequest}, uint64(len(known)))
	for id, revision := range known {
		b = wire.AppendUint(wire.AppendString(b, id), revision)
	}
	return b
}

// ReadFleet reads the response, into a map by device.
func ReadFleet(response []byte, into map[string]Fleet) error {
	r := wire.NewReader(response)
	for range r.Count(3) {
		id, f := r.String(), Fleet{Revision: r.Uint()}
		for range r.Count(2) {
			if f.Attributes == nil {
				f.Attributes = map[string]string{}
			}
			key := r.String()
			f.Attributes[key] = r.String()
		}
		if r.Err() != nil {
			break
		}
		into[id] = f
	}
	if r.Err() != nil {
		return fmt.Errorf("read fleet attributes: %w", r.Err())
	}
	return nil
}

// lockedMax devices are looked up under one lock: entries wait for it.
const lockedMax = 200

func (s *State) fleet(lock sync.Locker, request []byte) ([]byte, error) {
	r := wire.NewReader(request)
	n, changed, out := r.Count(2), 0, []byte(nil)
	for n > 0 && r.Err() == nil {
		lock.Lock()
		for range min(n, lockedMax) {
			id, known := r.String(), r.Uint()
			l := list{}
			if dev, ok := s.devices.Find(id); ok {
				l = *s.lists.Peek(dev)
			}
			if l.revision != known {
				out = s.appendFleet(out, id, &l)
				changed++
			}
		}
		lock.Unlock()
		n -= min(n, lockedMax)
	}
	if r.Err() != nil {
		return nil, fmt.Errorf("%w: fleet attributes: %w", device.ErrInvalid, r.Err())
	}
	return append(wire.AppendUint(nil, uint64(changed)), out...), nil
}

func (s *State) appendFleet(b []byte, id string, l *list) []byte {
	b = wire.AppendUint(wire.AppendString(b, id), l.revision)
	count, pairs := uint64(0), []byte(nil)
	for _, a := range l.of {
		if name := s.devices.Name(a.key); strings.HasPrefix(name, telemetry.FleetPrefix) {
			pairs = wire.AppendString(wire.AppendString(pairs, name), a.value)
			count++
		}
	}
	return append(wire.AppendUint(b, count), pairs...)
}
