package rules

import (
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// VersionPlans is the snapshot version while a device has a plan.
const VersionPlans = 5

// planSections returns the sections that VersionPlans adds, or nil if no device has a plan.
func (s *State) planSections() (sections [][]byte) {
	var b []byte
	for dev := range s.devices.Len() {
		p := s.devices.Peek(dev).plan
		if p == nil {
			continue
		}
		if len(b) >= sectionBytes {
			sections = append(sections, b)
			b = nil
		}
		b = p.append(wire.AppendUint(b, uint64(dev)))
	}
	if b == nil {
		return nil
	}
	return append(sections, b, nil)
}

func (p *plan) append(b []byte) []byte {
	b = wire.AppendInt(b, p.applied)
	b = wire.AppendUint(b, uint64(len(p.values)))
	for i := range p.values {
		b = wire.AppendString(b, p.values[i].name)
		b = appendValue(b, &p.values[i].value)
	}
	return b
}

func (s *State) restorePlans(r device.Reader) (err error) {
	names := seriesNames{}
	for more := true; more && err == nil; {
		err = r.Section("plans", func(in *wire.Reader) error {
			more = in.Len() > 0
			for in.Err() == nil && in.Len() > 0 {
				dev := in.Uint()
				p := readPlan(in, names)
				if dev >= uint64(s.deps.Devices.Devices.Len()) || !slices.IsSortedFunc(p.values, comparePlanned) {
					return wire.ErrShort
				}
				s.of(uint32(dev)).plan = p
			}
			return nil
		})
	}
	return err
}

func readPlan(in *wire.Reader, names seriesNames) *plan {
	p := &plan{applied: in.Int()}
	for range in.Count(5) {
		p.values = append(p.values, plannedValue{names.parse(in.String()), readValue(in)})
	}
	return p
}
