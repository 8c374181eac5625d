package rules

import (
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// VersionExact is the snapshot version while a device has exact tracks or ignored readings from the future.
const VersionExact = 4

// exactSections returns the sections that VersionExact adds, or nil if no device needs them. An agent stores none:
// after a restart, it measures the lead of a clock again.
func (s *State) exactSections() (sections [][]byte) {
	var b []byte
	for dev := range s.devices.Len() {
		d := s.devices.Peek(dev)
		if len(d.exact) == 0 && d.lead == (pace{}) || s.inAgent() {
			continue
		}
		if len(b) >= sectionBytes {
			sections = append(sections, b)
			b = nil
		}
		b = d.appendExact(wire.AppendUint(b, uint64(dev)))
	}
	if b == nil {
		return nil
	}
	return append(sections, b, nil)
}

func (d *perDevice) appendExact(b []byte) []byte {
	b = appendInts(b, d.lead.received, d.lead.lag)
	b = wire.AppendBool(b, d.planned)
	b = wire.AppendUint(b, uint64(len(d.exact)))
	for i := range d.exact {
		t := &d.exact[i]
		b = wire.AppendString(b, t.rule.Name)
		b = append(b, byte(t.phase))
		b = wire.AppendString(b, t.cause.Sensor)
		b = appendInts(b, t.since, t.received, t.alert.Opened, t.pace.received, t.pace.lag)
		b = appendBools(b, t.stale, t.late, t.monitored)
	}
	return b
}

func (s *State) restoreExact(r device.Reader) (err error) {
	for more := true; more && err == nil; {
		err = r.Section("exact tracks", func(in *wire.Reader) error {
			more = in.Len() > 0
			for in.Err() == nil && in.Len() > 0 {
				if err := s.readExact(in); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return err
}

func (s *State) readExact(in *wire.Reader) error {
	dev := in.Uint()
	if dev >= uint64(s.deps.Devices.Devices.Len()) {
		return wire.ErrShort
	}
	d := s.of(uint32(dev))
	readInts(in, &d.lead.received, &d.lead.lag)
	d.planned = in.Bool()
	for range in.Count(11) {
		t := track{rule: s.rules[in.String()]}
		t.phase = phase(in.Byte())
		t.cause.Sensor = in.String()
		readInts(in, &t.since, &t.received, &t.alert.Opened, &t.pace.received, &t.pace.lag)
		t.stale = in.Bool()
		t.late = in.Bool()
		t.monitored = in.Bool()
		if t.rule == nil || t.rule.Version != 0 || t.rule.Health || t.phase > clearing {
			return wire.ErrShort
		}
		d.addExact(t)
	}
	return nil
}
