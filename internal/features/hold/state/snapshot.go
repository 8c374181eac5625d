package state

import (
	"cmp"
	"errors"
	"sync"

	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/session"
)

// view is a copy of a State that shares only immutable data.
type view struct{ State }

func (s *State) view() *view {
	v := &view{*s}
	v.retained = s.retained.Clone()
	v.actions = s.actions.Clone()
	return v
}

// View implements device.Component.
func (s *State) View(sync.Locker, uint32) (device.View, uint64) { return s.view(), 1 }

// Release implements device.View.
func (*view) Release() {}

// Write implements device.View.
func (v *view) Write(w device.Writer) error {
	head := append(wire.AppendInt(nil, v.since), byte(v.phase))
	head = wire.AppendString(head, v.cursor)
	head = wire.AppendUint(head, uint64(len(v.rules)))
	for _, rule := range v.rules {
		head = wire.AppendString(head, rule)
	}
	for _, count := range []int{len(v.messages), v.retained.Len(), v.actions.Len()} {
		head = wire.AppendUint(head, uint64(count))
	}
	return cmp.Or(
		w.Section(head),
		writeRecords(w, v.messages, func(b []byte, m session.Withheld) []byte { return m.Append(b) }),
		writeRecords(w, all(v.retained), wire.AppendString),
		writeRecords(w, all(v.actions), appendAction),
	)
}

func writeRecords[T any](w device.Writer, list []T, encode func([]byte, T) []byte) error {
	return w.Records(uint32(len(list)), func(b []byte, i uint32) []byte { return encode(b, list[i]) }, func(uint32) {})
}

func appendAction(b []byte, action rules.Withheld) []byte {
	b = wire.AppendString(wire.AppendString(b, action.Device), action.Rule)
	return wire.AppendInt(wire.AppendBool(b, action.OnClear), action.Event)
}

// Restore implements device.Component.
func (s *State) Restore(_ uint64, r device.Reader) error {
	var counts [3]uint32
	err := r.Section("hold", func(in *wire.Reader) error {
		s.since = in.Int()
		s.phase = phase(in.Byte())
		s.cursor = in.String()
		for range in.Count(1) {
			s.rules = append(s.rules, in.String())
		}
		for i := range counts {
			counts[i] = uint32(in.Uint())
		}
		if s.phase > announcingShadows {
			return errors.New("unknown phase")
		}
		return in.Err()
	})
	readers := [...]func(*wire.Reader){
		func(in *wire.Reader) { s.messages = append(s.messages, session.ReadWithheld(in)) },
		func(in *wire.Reader) { s.retained.ReplaceOrInsert(in.String()) },
		func(in *wire.Reader) {
			s.actions.ReplaceOrInsert(rules.Withheld{Device: in.String(), Rule: in.String(), OnClear: in.Bool(), Event: in.Int()})
		},
	}
	for i := 0; err == nil && i < len(readers); i++ {
		err = r.Records("withheld items", counts[i], func(in *wire.Reader, _ uint32) error {
			readers[i](in)
			return in.Err()
		})
	}
	return err
}
