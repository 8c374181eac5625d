package rules

import (
	"slices"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/shard/query/interpret"
)

// VersionAlerting is the snapshot version that adds the sections of this file.
const VersionAlerting = 3

const sectionBytes = 1 << 20

// deviceSections encodes the state that the earlier versions lack.
func (s *State) deviceSections() [][]byte {
	sections := [][]byte{nil}
	var b []byte
	for dev := range s.devices.Len() {
		d, queue := s.devices.Peek(dev), s.queue[dev]
		if d.changed || d.backlog != nil || len(d.tracks)+len(queue)+len(d.overrides)+len(d.changes)+len(d.histories) > 0 {
			b = d.append(wire.AppendUint(b, uint64(dev)), queue)
		}
		if len(b) >= sectionBytes || len(b) > 0 && dev == s.devices.Len()-1 {
			sections, b = append(sections, b), nil
		}
	}
	sections[0] = appendInts(nil, s.nextPoll, int64(len(sections)-1))
	sections[0] = s.appendIntroductions(sections[0])
	return sections
}

func (s *State) restoreDevices(r device.Reader) error {
	var sections int64
	err := r.Section("rule timers", func(in *wire.Reader) error {
		readInts(in, &s.nextPoll, &sections)
		s.readIntroductions(in)
		return nil
	})
	for ; err == nil && sections > 0; sections-- {
		err = r.Section("rule devices", func(in *wire.Reader) error {
			for in.Err() == nil && in.Len() > 0 {
				dev := in.Uint()
				if dev >= uint64(s.deps.Devices.Devices.Len()) {
					return wire.ErrShort
				}
				d := s.of(uint32(dev))
				if d.read(in, s.queue[uint32(dev)]); d.backlog != nil {
					s.backlogSize += len(d.backlog.readings)
				}
			}
			return nil
		})
	}
	return err
}

func (d *perDevice) append(b []byte, queue []queued) []byte {
	for i := range d.tracks {
		t := &d.tracks[i]
		b = appendInts(b, t.until, t.skew, t.pace.received, t.pace.lag, t.checked, t.cause.test)
		b = wire.AppendString(wire.AppendString(b, t.tags), t.cause.term)
		b = appendBools(b, t.holding, t.monitored, t.cause.silence)
	}
	for _, q := range queue {
		b = wire.AppendInt(b, q.event)
	}
	b = wire.AppendUint(b, uint64(len(d.overrides)))
	for _, o := range d.overrides {
		b = appendValue(wire.AppendString(b, o.name), &o.value)
		b = appendBools(wire.AppendInt(b, o.stamp), o.deleted, o.bad)
	}
	b = wire.AppendUint(b, uint64(len(d.changes)))
	for _, w := range d.changes {
		if b = wire.AppendString(b, w.series); w.increase != nil {
			b = w.increase.Append(wire.AppendInt(b, -int64(w.length)))
		} else {
			b = appendSamples(wire.AppendInt(b, int64(w.length)), w.samples)
		}
		b = wire.AppendInt(b, w.received)
	}
	b = wire.AppendUint(b, uint64(len(d.histories)))
	for i := range d.histories {
		b = d.histories[i].append(b)
	}
	if b = appendBools(b, d.changed, d.backlog != nil); d.backlog != nil {
		b = d.backlog.append(b)
	}
	return b
}

// read completes a device whose tracks and queue exist. Errors latch in the reader.
func (d *perDevice) read(in *wire.Reader, queue []queued) {
	for i := range d.tracks {
		t := &d.tracks[i]
		readInts(in, &t.until, &t.skew, &t.pace.received, &t.pace.lag, &t.checked, &t.cause.test)
		t.tags, t.cause.term = in.String(), in.String()
		t.holding, t.monitored, t.cause.silence = in.Bool(), in.Bool(), in.Bool()
	}
	for i := range queue {
		queue[i].event = in.Int()
	}
	for range in.Count(7) {
		d.overrides = append(d.overrides, override{parseSeriesName(in.String()), readValue(in), in.Int(), in.Bool(), in.Bool()})
	}
	for range in.Count(3) {
		w := changeWindow{series: in.String(), length: time.Duration(in.Int())}
		if w.length < 0 {
			w.length, w.increase = -w.length, interpret.ReadIncrease(in)
		} else {
			w.samples = readSamples(in)
		}
		w.received = in.Int()
		d.changes = append(d.changes, w)
	}
	for range in.Count(8) {
		d.histories = append(d.histories, readHistory(in))
	}
	if d.changed = in.Bool(); in.Bool() {
		d.backlog = readBacklog(in)
	}
}

func (h *history) append(b []byte) []byte {
	b = wire.AppendBool(wire.AppendString(b, h.rule), h.missed)
	b = appendInts(b, h.agentUntil, h.events[0].time, h.events[0].count, h.events[1].time, h.events[1].count, h.held.event, h.held.received)
	b = wire.AppendUint(b, uint64(len(h.spans)))
	for _, x := range h.spans {
		b = appendInts(b, x.opened, x.closed)
	}
	return b
}

func readHistory(in *wire.Reader) history {
	h := history{rule: in.String(), missed: in.Bool()}
	readInts(in, &h.agentUntil, &h.events[0].time, &h.events[0].count, &h.events[1].time, &h.events[1].count, &h.held.event, &h.held.received)
	for range in.Count(2) {
		h.spans = append(h.spans, span{in.Int(), in.Int()})
	}
	return h
}

func (b *backlog) append(out []byte) []byte {
	out = appendInts(out, b.received, b.time, b.waiting, b.due, b.behind, b.cut, b.pace.received, b.pace.lag)
	out = wire.AppendUint(wire.AppendBool(out, b.descending), uint64(len(b.readings)))
	for i := range b.readings {
		x := &b.readings[i]
		out = wire.AppendBool(appendValue(wire.AppendString(out, x.name), &x.value), x.live)
	}
	return appendInts(wire.AppendUint(out, uint64(len(b.liveTimes))), b.liveTimes...)
}

func readBacklog(in *wire.Reader) *backlog {
	b, names := &backlog{}, seriesNames{}
	readInts(in, &b.received, &b.time, &b.waiting, &b.due, &b.behind, &b.cut, &b.pace.received, &b.pace.lag)
	b.descending = in.Bool()
	for range in.Count(5) {
		b.readings = append(b.readings, lateReading{names.parse(in.String()), readValue(in), in.Bool()})
	}
	for range in.Count(1) {
		b.liveTimes = append(b.liveTimes, in.Int())
	}
	return b
}

// takeDevice copies the state of this file from a device of another shard, except for that of tracks and actions.
func (s *State) takeDevice(d, from *perDevice) {
	d.changed, d.overrides = from.changed, slices.Clone(from.overrides)
	d.lead, d.planned = from.lead, from.planned
	d.plan = from.plan.clone()
	for _, w := range from.changes {
		d.changes = append(d.changes, w.clone())
	}
	for _, h := range from.histories {
		h.spans = slices.Clone(h.spans)
		d.histories = append(d.histories, h)
	}
	if from.backlog != nil {
		d.backlog = new(*from.backlog)
		d.backlog.readings = nil
		s.setBacklog(d.backlog, slices.Clone(from.backlog.readings))
	}
}

func appendValue(b []byte, v *filter.Latest) []byte {
	b = wire.AppendString(wire.AppendFloat(b, v.Number), v.Text)
	return wire.AppendInt(appendBools(b, v.HasNumber, v.IsText), v.Time)
}

func readValue(in *wire.Reader) filter.Latest {
	return filter.Latest{Number: in.Float(), Text: in.String(), HasNumber: in.Bool(), IsText: in.Bool(), Time: in.Int()}
}

func appendInts(b []byte, values ...int64) []byte {
	for _, v := range values {
		b = wire.AppendInt(b, v)
	}
	return b
}

func appendBools(b []byte, values ...bool) []byte {
	for _, v := range values {
		b = wire.AppendBool(b, v)
	}
	return b
}

func readInts(in *wire.Reader, values ...*int64) {
	for _, v := range values {
		*v = in.Int()
	}
}
