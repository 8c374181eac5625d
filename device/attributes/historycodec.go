package attributes

import "github.com/sluice-iot/sluice/internal/lib/wire"

// VersionHistory is the version of the snapshot part that includes the history.
const VersionHistory = 3

func (l *list) appendHistory(b []byte) []byte {
	for _, a := range l.of {
		b = append(wire.AppendInt(b, a.time-a.since), byte(a.origin))
	}
	if b = wire.AppendBool(b, l.past != nil); l.past == nil {
		return b
	}
	b = wire.AppendUint(wire.AppendInt(b, l.past.forgotten), uint64(len(l.past.timelines)))
	for _, t := range l.past.timelines {
		b = append(wire.AppendString(b, t.name), byte(t.origin))
		b = wire.AppendUint(b, uint64(len(t.runs)))
		for _, r := range t.runs {
			b = wire.AppendInt(wire.AppendInt(b, r.from), r.last-r.from)
			b = wire.AppendBool(wire.AppendString(b, r.value), r.bounded)
		}
	}
	return b
}

func (s *State) readHistory(in *wire.Reader, l *list) {
	for i := range l.of {
		a := &l.of[i]
		a.since, a.origin = a.time-in.Int(), origin(in.Byte())
	}
	if !in.Bool() {
		return
	}
	l.past = &history{forgotten: in.Int()}
	for range in.Count(3) {
		t := timeline{name: s.values.of(in.String()), origin: origin(in.Byte())}
		t.runs = make([]run, in.Count(4))
		for i := range t.runs {
			from := in.Int()
			t.runs[i] = run{from: from, last: from + in.Int(), value: s.values.of(in.String()), bounded: in.Bool()}
		}
		if len(t.runs) < 2 {
			in.Fail()
		}
		l.past.timelines = append(l.past.timelines, t)
	}
}
