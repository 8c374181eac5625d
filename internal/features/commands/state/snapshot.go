package state

import (
	"errors"
	"math"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// View implements device.Component.
func (s *State) View(sync.Locker, uint32) (device.View, uint64) { return view{s.byID.Clone()}, 1 }

type view struct{ byID *tree }

// Release implements device.View.
func (view) Release() {}

// Write implements device.View. A Spec is written with the first command that has it; the others name its number.
func (v view) Write(w device.Writer) error {
	all := make([]*Command, 0, v.byID.Len())
	v.byID.Ascend(func(c *Command) bool { all = append(all, c); return true })
	if err := w.Section(wire.AppendUint(nil, uint64(len(all)))); err != nil {
		return err
	}
	numbers := map[*Spec]uint64{}
	return w.Records(uint32(len(all)), func(b []byte, i uint32) []byte {
		c := all[i]
		n := numbers[c.Spec]
		if b = wire.AppendUint(b, n); n == 0 {
			numbers[c.Spec] = uint64(len(numbers) + 1)
			b = c.Spec.append(b)
		}
		return c.append(b)
	}, func(uint32) {})
}

// Restore implements device.Component.
func (s *State) Restore(_ uint64, r device.Reader) error {
	var n uint64
	if err := r.Section("number of commands", func(in *wire.Reader) error { n = in.Uint(); return nil }); err != nil {
		return err
	}
	var specs []*Spec
	return r.Records("commands", uint32(min(n, math.MaxUint32)), func(in *wire.Reader, _ uint32) error {
		number := in.Uint()
		if number == 0 {
			specs = append(specs, readSpec(in))
			number = uint64(len(specs))
		}
		if number > uint64(len(specs)) {
			return errors.New("reference to a missing payload")
		}
		c := readCommand(in, specs[number-1])
		if s.byID.Has(c) || s.byDevice.Has(c) {
			return errors.New("duplicate entry")
		}
		s.put(c)
		return nil
	})
}

// Take implements device.Taker. A command never changes: another one takes its place.
func (s *State) Take(from device.Component, m *device.Move) {
	from.(*State).byID.Ascend(func(c *Command) bool {
		if m.Has(c.Device) {
			s.put(c)
		}
		return true
	})
}
