package parquet

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/background"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/tier"
	"github.com/sluice-iot/sluice/telemetry"
)

// A wrong clock or a backlog stretches the time bounds of a file over periods in which it has no rows. Maintenance finds the
// spans of such files, and queries skip a file whose spans miss their period or their devices. A file without spans is
// selected by its bounds.

const (
	// stretchMin is by how much the times of a file must exceed the period of its receipt to be worth a look.
	stretchMin = time.Hour
	// surveysAtOnce files of a shard are read before the next shard has its turn.
	surveysAtOnce = 256
)

// spansKey identifies the rows of a file, which can be rewritten under its name.
type spansKey struct {
	store.Range
	digest [16]byte
}

func spansKeyOf(seg *store.Segment) spansKey { return spansKey{seg.Range(), seg.Digest} }

// shardSpans has the spans of a shard's stretched files. They are nil for a file that could not be read. The map is replaced,
// never changed.
type shardSpans struct {
	files   map[spansKey][]tier.Span
	unsaved bool
	saved   time.Time
}

func (x *index) spansOf(shard telemetry.ShardID) shardSpans {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.spans[shard]
}

func (x *index) setSpans(shard telemetry.ShardID, spans shardSpans) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.shards[shard]) > 0 {
		x.spans[shard] = spans
	}
}

// timesIn reports whether a segment may have rows of some devices, or nil for all, in [from, to). first and last bound the times
// of those rows. If the segment has rollups, every row in an hour that overlaps the period counts.
func (s *Store) timesIn(seg *store.Segment, devices []string, from, to int64) (first, last int64, ok bool) {
	if seg.Rolled && from > math.MinInt64+store.RollupStep {
		from = store.HourOf(from)
	}
	if seg.Rolled && to > math.MinInt64+store.RollupStep && to < math.MaxInt64-store.RollupStep {
		to = store.HourOf(to-1) + store.RollupStep
	}
	if seg.Rows == 0 || seg.MaxTime < from || seg.MinTime >= to {
		return 0, 0, false
	}
	if seg.Object == nil {
		if spans := s.index.spansOf(seg.Shard).files[spansKeyOf(seg)]; spans != nil {
			return tier.TimesIn(spans, devices, from, to)
		}
	}
	return seg.MinTime, seg.MaxTime, true
}

// survey finds the spans of some stretched files of a shard, forgets those of removed files, and reports whether more are due.
func (s *Store) survey(ctx context.Context, shard telemetry.ShardID) (more bool, err error) {
	done, err := s.begin()
	if err != nil {
		return false, err
	}
	defer done()
	state := s.index.spansOf(shard)
	files := make(map[spansKey][]tier.Span, len(state.files))
	list := s.index.segments(shard)
	previous, read := int64(0), 0
	for i := range list {
		seg := &list[i]
		if seg.Expired || seg.Rows == 0 {
			continue
		}
		from := max(min(previous, seg.MaxReceived), seg.MaxReceived-tier.Day)
		previous = seg.MaxReceived
		spans, known := state.files[spansKeyOf(seg)]
		switch {
		case known:
		case seg.MaxTime-seg.MinTime <= seg.MaxReceived-from+stretchMin.Microseconds():
			continue
		case read == surveysAtOnce || err != nil:
			more = err == nil
			continue
		default:
			read++
			if spans, err = s.findSpans(ctx, seg, tier.NewSpanBuilder(from, seg.MaxReceived)); err != nil {
				continue
			}
		}
		files[spansKeyOf(seg)] = spans
	}
	if read > 0 || len(files) != len(state.files) {
		state.files, state.unsaved = files, true
		s.index.setSpans(shard, state)
	}
	if err == nil && !more {
		err = s.saveSpans(ctx, shard, state)
	}
	return more, err
}

// findSpans returns nil for a file that is damaged or gone. Reporting damage is left to queries and the scrubber.
func (s *Store) findSpans(ctx context.Context, seg *store.Segment, b *tier.SpanBuilder) ([]tier.Span, error) {
	f, err := s.openSegment(ctx, seg)
	if errors.Is(err, ErrNotFound) || errors.Is(err, ErrCorrupt) || errors.As(err, new(*DigestError)) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("find the periods of a segment: %w", err)
	}
	defer f.release()
	d := s.decoder()
	defer s.decoders.Put(d)
	work := background.Of(ctx)
	for gi := range f.groups {
		g := &f.groups[gi]
		var devices []string
		for page := range g.pages {
			if p := &g.pages[page]; b.Expects(p.minTime, p.maxTime) {
				b.Add(p.minDevice, p.minTime)
				b.Add(p.minDevice, p.maxTime)
				continue
			}
			if err := s.compactPace.wait(ctx, int64(g.offsets[colTime][page].size)); err != nil {
				return nil, err
			}
			if devices, err = d.addTimes(f, g, page, devices, b); err != nil {
				s.log.Warn("cannot read the times of a segment", "shard", seg.Shard, "range", seg.Range(), "err", err)
				return nil, nil
			}
			work.Yield()
		}
	}
	return b.Spans(), nil
}

// addTimes adds the rows of a page. It takes the devices of the row group, if they have been read, and returns them.
func (d *decoder) addTimes(f *segmentFile, g *rowGroup, page int, devices []string, b *tier.SpanBuilder) (_ []string, err error) {
	if devices == nil {
		if devices, err = d.strings(f, g, colDevice); err != nil {
			return nil, fmt.Errorf("devices: %w", err)
		}
	}
	if d.devices, err = d.dictNumbers(f, g, colDevice, page, len(devices), d.devices); err != nil {
		return nil, fmt.Errorf("device_id: %w", err)
	}
	if d.times, err = d.timestamps(f, g, colTime, page, d.times); err != nil {
		return nil, fmt.Errorf("time: %w", err)
	}
	for i, at := range d.times {
		b.Add(devices[d.devices[i]], at)
	}
	return devices, nil
}
