package rules

import (
	"fmt"
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
)

// VersionTrends is the snapshot version of a shard with forecast rules. Without them it is 1.
const VersionTrends = 2

// Empty implements device.Sparse.
func (s *State) Empty() bool { return len(s.rules) == 0 && !s.hasPlans() }

// View implements device.Component.
func (s *State) View(sync.Locker, uint32) (device.View, uint64) {
	b := wire.AppendUint(nil, uint64(len(s.rules)))
	for _, r := range s.index.rules {
		b = r.counters.append(wire.AppendString(wire.AppendString(b, r.Name), r.Text))
	}
	for dev := range s.devices.Len() {
		tracks, queue := s.devices.Peek(dev).tracks, s.queue[dev]
		if len(tracks)+len(queue) == 0 {
			continue
		}
		b = wire.AppendUint(wire.AppendUint(b, uint64(dev)), uint64(len(tracks)))
		for i := range tracks {
			b = tracks[i].append(b)
		}
		b = wire.AppendUint(b, uint64(len(queue)))
		for _, q := range queue {
			b = wire.AppendBool(wire.AppendUint(b, uint64(q.rule.number)), q.onClear)
		}
	}
	v := &view{rules: b, forecasts: slices.ContainsFunc(s.index.rules, func(r *installed) bool { return r.Within > 0 })}
	version := uint64(VersionTrends)
	if !s.replaysWithoutAlerting() {
		v.forecasts, v.devices, version = true, s.deviceSections(), VersionAlerting
	}
	if sections := s.exactSections(); sections != nil {
		v.devices = append(v.devices, sections...)
		version = VersionExact
	}
	if sections := s.planSections(); sections != nil {
		if version != VersionExact {
			v.devices = append(v.devices, nil)
		}
		v.devices = append(v.devices, sections...)
		version = VersionPlans
	}
	if !v.forecasts {
		return v, 1
	}
	for dev := range s.devices.Len() {
		for _, t := range s.devices.Peek(dev).trends {
			v.trends = append(v.trends, viewedTrend{dev, t.rule.number, t.trend})
		}
	}
	return v, version
}

// view has the encoded rules, and the trends, which are too large to encode under the lock.
type view struct {
	rules     []byte
	forecasts bool
	trends    []viewedTrend
	devices   [][]byte
}

type viewedTrend struct {
	dev  uint32
	rule int
	trend
}

// trendsPerSection makes a section about 1 MiB.
const trendsPerSection = 1024

func (v *view) Write(w device.Writer) error {
	if err := w.Section(v.rules); err != nil || !v.forecasts {
		return err
	}
	err := v.writeTrends(w)
	for i := 0; err == nil && i < len(v.devices); i++ {
		err = w.Section(v.devices[i])
	}
	return err
}

func (v *view) writeTrends(w device.Writer) error {
	for rest := v.trends; ; {
		n := min(len(rest), trendsPerSection)
		b := wire.AppendUint(nil, uint64(n))
		for _, t := range rest[:n] {
			b = appendSamples(wire.AppendUint(wire.AppendUint(b, uint64(t.dev)), uint64(t.rule)), t.samples)
			b = wire.AppendInt(wire.AppendInt(b, t.closed), t.last)
			b = wire.AppendFloat(wire.AppendFloat(wire.AppendFloat(b, t.count), t.times), t.values)
		}
		if err := w.Section(b); err != nil || n == 0 {
			return err
		}
		rest = rest[n:]
	}
}

func (*view) Release() {}

func (c *Counters) append(b []byte) []byte {
	b = wire.AppendUint(wire.AppendUint(wire.AppendUint(b, c.Missed), c.Actions), c.ActionsFailed)
	return wire.AppendInt(wire.AppendString(b, c.Error), c.ErrorTime)
}

func (t *track) append(b []byte) []byte {
	b = append(wire.AppendUint(b, uint64(t.rule.number)), byte(t.phase))
	b = wire.AppendString(wire.AppendInt(b, t.since), t.cause.Sensor)
	b = wire.AppendString(wire.AppendFloat(wire.AppendFloat(b, t.cause.Value), t.cause.Threshold), t.cause.text)
	b = wire.AppendBool(wire.AppendString(b, t.cause.op), t.cause.boolean)
	b = wire.AppendString(wire.AppendInt(wire.AppendInt(b, t.received), t.alert.Opened), t.alert.ID)
	return wire.AppendBool(wire.AppendBool(wire.AppendBool(b, t.quiet), t.stale), t.late)
}

// Restore implements device.Component.
func (s *State) Restore(version uint64, r device.Reader) error {
	err := s.restoreRules(r)
	for more := version >= VersionTrends; more && err == nil; {
		err = r.Section("trends", func(in *wire.Reader) error {
			n := in.Count(29)
			for range n {
				s.readTrend(in)
			}
			more = n > 0
			return nil
		})
	}
	if err == nil && version >= VersionAlerting {
		err = s.restoreDevices(r)
	}
	if err == nil && version >= VersionExact {
		err = s.restoreExact(r)
	}
	if err == nil && version >= VersionPlans {
		err = s.restorePlans(r)
	}
	return err
}

// readTrend latches errors in the reader.
func (s *State) readTrend(in *wire.Reader) {
	dev, number, samples := in.Uint(), in.Uint(), readSamples(in)
	restored := trend{closed: in.Int(), last: in.Int(), count: in.Float(), times: in.Float(), values: in.Float()}
	if in.Err() != nil || dev >= uint64(s.deps.Devices.Devices.Len()) || number >= uint64(len(s.index.rules)) || s.index.rules[number].Within == 0 || len(samples) == 0 {
		in.Fail()
		return
	}
	r := s.index.rules[number]
	restored.setSamples(r.Rule, samples)
	s.of(uint32(dev)).changeTrend(r, func(t *trend) { *t = restored })
}

func (s *State) restoreRules(r device.Reader) error {
	return r.Section("rules", func(in *wire.Reader) error {
		for range in.Count(7) {
			name, text := in.String(), in.String()
			rule, err := ParseAny(name, text)
			if err != nil {
				return fmt.Errorf("rule %.140q: %w", name, err)
			}
			s.rules[name] = &installed{Rule: rule, counters: Counters{in.Uint(), in.Uint(), in.Uint(), in.String(), in.Int()}}
		}
		s.reindex()
		for in.Err() == nil && in.Len() > 0 {
			dev := in.Uint()
			if dev >= uint64(s.deps.Devices.Devices.Len()) {
				return fmt.Errorf("unknown device number %d", dev)
			}
			s.readDevice(in, uint32(dev))
		}
		return nil
	})
}

// readDevice reads the tracks and the queue of a device; errors latch in the reader.
func (s *State) readDevice(in *wire.Reader, dev uint32) {
	rule := func() *installed {
		if number := in.Uint(); number < uint64(len(s.index.rules)) {
			return s.index.rules[number]
		}
		in.Fail()
		return nil
	}
	d := s.of(dev)
	for range in.Count(29) {
		t := track{
			rule: rule(), progress: progress{phase: phase(in.Byte()), since: in.Int(), cause: readCause(in)},
			received: in.Int(), alert: anomalies.RuleAlert{Opened: in.Int(), ID: in.String()}, quiet: in.Bool(), stale: in.Bool(), late: in.Bool(),
		}
		if t.phase == idle || t.phase > clearing {
			in.Fail()
		}
		d.tracks = append(d.tracks, t)
	}
	for range in.Count(2) {
		s.queue[dev] = append(s.queue[dev], queued{rule: rule(), onClear: in.Bool()})
	}
}

func readCause(in *wire.Reader) Cause {
	return Cause{Sensor: in.String(), Value: in.Float(), Threshold: in.Float(), text: in.String(), op: in.String(), boolean: in.Bool()}
}
