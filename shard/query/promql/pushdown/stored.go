package pushdown

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/sluice-iot/sluice/store/scan"
)

// lookupBytes of series wait for one lookup of their earlier readings, which decodes at least a page of each file.
const lookupBytes = 16 << 20

// loadStored delivers the devices that need the store.
func (l *loader) loadStored(ctx context.Context) error {
	if len(l.stored) == 0 {
		return nil
	}
	slices.Sort(l.stored)
	l.stored = slices.Compact(l.stored)
	passes := planPasses(l.selections, l.stored)
	for _, p := range passes {
		p.start(ctx, l.shard.sourceOf(p))
		defer p.stop()
	}
	var devices []Device
	for position, id := range l.stored {
		d := l.deleted[id]
		if devices = l.shard.FindDevice(devices, id); len(devices) > 0 {
			d = &devices[0]
		} else if d == nil {
			continue // deleted meanwhile
		}
		if err := l.beginStored(ctx, d); err != nil {
			return err
		}
		for _, p := range passes {
			if err := p.read(position, func(slice *scan.Slice) error { return l.addSlice(ctx, p, slice) }); err != nil {
				return err
			}
		}
		if err := l.endStored(ctx); err != nil {
			return err
		}
	}
	return l.deliverWaiting(ctx)
}

// beginStored adds the series that a device has even if the scan finds no reading of them.
func (l *loader) beginStored(ctx context.Context, d *Device) error {
	for _, s := range l.selections {
		if s.begin(d); d.Full && s.mayMatchDevice() {
			recent, _ := s.Window.recent()
			complete, err := l.search.addUntracked(ctx, s.matcher, micros(s.Window.From-s.Window.Lookback), recent)
			if err != nil {
				return err
			}
			if !complete {
				l.consumer.Warn(UnlistedWarning(d.ID))
			}
		}
		err := l.eachMatch(ctx, s, func(sensor *Sensor) error {
			series, err := l.newSeries(ctx, s, sensor.Name)
			if series.begin(&s.Window); s.Window.To <= l.horizon {
				series.builder.newest, series.builder.lastSeen = max(d.Newest, sensor.Time), d.LastSeen
			}
			l.declare(s, series, sensor.Declared)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (l *loader) addSlice(ctx context.Context, p *pass, slice *scan.Slice) error {
	for _, s := range p.selections {
		for i := range slice.Series {
			series, err := l.seriesOf(ctx, s, slice.Series[i].Name)
			if err != nil {
				return err
			}
			if series == nil {
				continue
			}
			before := series.builder.size()
			approximate, err := series.add(s.Selector, &slice.Series[i])
			if err != nil {
				return err
			}
			l.approximate = l.approximate || approximate
			if err := l.grow(ctx, 0, series.builder.size()-before); err != nil {
				return err
			}
		}
	}
	return nil
}

// seriesOf returns the series of a scanned sensor, or nil if it does not match.
func (l *loader) seriesOf(ctx context.Context, s *selection, sensor string) (*Series, error) {
	if series := s.find(sensor); series != nil || !s.device.Full && !s.device.Untracked {
		return series, nil
	}
	if !s.match(sensor) {
		return nil, ctx.Err()
	}
	if len(s.found) >= l.query.SeriesMax {
		l.consumer.Warn(UnlistedWarning(s.device.ID))
		return nil, nil
	}
	series, err := l.newSeries(ctx, s, sensor)
	series.begin(&s.Window)
	return series, err
}

func (s *selection) find(sensor string) *Series {
	const searched = 8 // a map is faster for more
	if len(s.found) <= searched {
		for _, series := range s.found {
			if series.Sensor == sensor {
				return series
			}
		}
		return nil
	}
	if s.bySensor == nil {
		s.bySensor = make(map[string]*Series, len(s.found))
	}
	for _, series := range s.found[len(s.bySensor):] {
		s.bySensor[series.Sensor] = series
	}
	return s.bySensor[sensor]
}

// endStored delivers the current device, or lets it wait for a lookup.
func (l *loader) endStored(ctx context.Context) error {
	bytes, incomplete := l.bytes, false
	list := l.endDevice()
	for _, s := range list {
		incomplete = s.finish() || incomplete
	}
	if !incomplete {
		return l.deliver(ctx, list)
	}
	l.waiting = append(l.waiting, list...)
	if l.waitingBytes += bytes; l.waitingBytes < lookupBytes {
		return nil
	}
	return l.deliverWaiting(ctx)
}

func (l *loader) deliverWaiting(ctx context.Context) error {
	if l.outage == nil {
		l.outage = &scan.Outage{Warn: func(message string) { l.consumer.Warn(errors.New(message)) }}
	}
	byWindow := map[Window][]*Series{}
	for _, s := range l.waiting {
		byWindow[*s.builder.window] = append(byWindow[*s.builder.window], s)
	}
	for w, list := range byWindow {
		ends := w.Step > 0 && slices.ContainsFunc(list, func(s *Series) bool { return s.builder.declared != nil })
		if err := addOutside(ctx, l.shard.sourceFor(ends), &w, list, l.outage); err != nil {
			return err
		}
		if err := addContext(ctx, l.shard.Source, &w, list, l.outage); err != nil {
			return err
		}
	}
	for _, s := range l.waiting {
		if s.builder.silent() && !l.outage.Occurred() {
			l.query.Silences.record(s)
		}
	}
	for rest := l.waiting; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n].Device == rest[0].Device {
			n++
		}
		if err := l.deliver(ctx, rest[:n]); err != nil {
			return err
		}
		rest = rest[n:]
	}
	l.waiting, l.waitingBytes = l.waiting[:0], 0
	return nil
}

// addOutside completes finished series with the readings before and after Window.recent.
func addOutside(ctx context.Context, source scan.Source, w *Window, list []*Series, outage *scan.Outage) error {
	begin, end := w.Bounds()
	from, to := w.recent()
	before := scan.Lookup{From: begin, To: from, Count: 1, Outage: outage}
	if w.Adaptive {
		before.Count = historyReadings
	}
	incomplete := slices.DeleteFunc(slices.Clone(list), func(s *Series) bool { return !s.builder.needsHistory() })
	incomplete, err := lookUpSilent(ctx, source, before, incomplete)
	if err != nil {
		return err
	}
	prepend := func(s *Series, history []scan.Reading) { s.builder.prepend(history) }
	if err := lookUp(ctx, source, before, incomplete, prepend); err != nil || !w.Lookahead {
		return err
	}
	return lookUp(ctx, source, scan.Lookup{From: to, To: end, Count: 1, First: true}, list, func(s *Series, next []scan.Reading) {
		for _, r := range next {
			s.builder.out = append(s.builder.out, Sample{Millis(r.Time), r.Value})
		}
	})
}

func lookUp(ctx context.Context, source scan.Source, lookup scan.Lookup, list []*Series, use func(*Series, []scan.Reading)) error {
	slices.SortFunc(list, compareSeries)
	lookup.Rollups = true
	lookup.Series = make([]Ref, len(list))
	for i, s := range list {
		lookup.Series[i] = s.Ref
	}
	lookup.Series = slices.Compact(lookup.Series) // selectors can overlap
	found, err := scan.Nearest(ctx, source, lookup)
	if err != nil {
		return err
	}
	n := 0
	for _, s := range list {
		if s.Ref != lookup.Series[n] {
			n++
		}
		use(s, found[n])
	}
	return nil
}

func compareSeries(a, b *Series) int {
	return cmp.Or(cmp.Compare(a.Device, b.Device), cmp.Compare(a.Sensor, b.Sensor))
}
