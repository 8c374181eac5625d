package query

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/store/window"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// unflushedPageRows readings of consecutive blocks form one page of a scan.
const unflushedPageRows = 64 << 10

// unflushedReader gives a scan the blocks that the store lacks.
type unflushedReader struct {
	scan      *shardScan
	positions map[string]int32
	resent    map[moment]bool // readings that a rollup may contain

	pages   window.Reader
	decoded block.Block
	devices []int32 // positions of the block's devices, or -1
	names   []scan.Name
}

type moment struct {
	device int
	time   int64
}

func (u *unflushedReader) appendPages(pages []scan.Page, log *machine.Unflushed, have telemetry.Watermarks) []scan.Page {
	request := u.scan.request
	u.scan.periods.prune(log.Durable)
	runs := u.scan.Window.Runs().After(log.Durable)
	pages = u.appendRunPages(pages, runs)
	var blocks []*machine.Block
	size := 0
	endPage := func() {
		own := blocks
		pages = append(pages, scan.Page{
			Last: len(request.Devices) - 1, MinTime: math.MinInt64, Size: size,
			Load: func(ctx context.Context, rows *scan.Rows) error { return u.load(ctx, own, rows) },
		})
		blocks, size = nil, 0
	}
	for p := range log.Blocks.All() {
		if !p.Lacks(withRuns(have, runs, p)) || u.scan.periods.excludes(p.Index(), request.From, request.To) {
			continue
		}
		blocks = append(blocks, p)
		if size += p.AllRows(); size >= unflushedPageRows {
			endPage()
		}
	}
	if size > 0 {
		endPage()
	}
	return pages
}

func (u *unflushedReader) load(ctx context.Context, blocks []*machine.Block, rows *scan.Rows) error {
	s := u.scan
	if u.positions == nil {
		u.positions = make(map[string]int32, len(s.request.Devices))
		for i, id := range s.request.Devices {
			u.positions[id] = int32(i)
		}
	}
	for _, p := range blocks {
		if err := u.loadBlock(p, rows); err != nil {
			return s.blockError(p, err)
		}
		if err := rows.Yield(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (u *unflushedReader) loadBlock(p *machine.Block, rows *scan.Rows) error {
	s, request := u.scan, u.scan.request
	if rows.First == rows.Last {
		if named, err := s.machine.Names(p, &u.decoded, request.Devices[rows.First]); !named {
			return err
		}
	}
	translated := false
	return s.machine.Readings(p, &u.decoded, func(e *block.Entry, r *block.Reading, mark readings.Mark) {
		if !translated {
			u.translate(p, rows)
			translated = true
		}
		device, name := int(u.devices[e.Device]), u.names[r.Sensor]
		if device < 0 || name == scan.Unselected || e.Time < request.From || e.Time >= request.To {
			return
		}
		if d := s.deleted[device]; d != nil && (p.Index() <= s.deletedAt[device] || d.Ranges.Covers(u.decoded.Sensors[r.Sensor], e.Time, e.Received)) {
			return
		}
		if request.Rollups && mark.Again() {
			u.resent[moment{device, e.Time}] = true
		}
		rows.Add(device, name, &telemetry.Row{Time: e.Time, Received: e.Received, Value: r.Value.Float64(), Score: mark.Score, Quality: mark.Quality})
	})
}

// translate looks up the dictionaries of the decoded block.
func (u *unflushedReader) translate(p *machine.Block, rows *scan.Rows) {
	u.devices, u.names = u.devices[:0], u.names[:0]
	for _, id := range u.decoded.Devices {
		position, ok := u.positions[id]
		if !ok || int(position) < rows.First || int(position) > rows.Last {
			position = -1
		}
		u.devices = append(u.devices, position)
	}
	for _, name := range u.decoded.Sensors {
		u.names = append(u.names, rows.Name(name))
	}
	u.scan.periods.record(p.Index(), u.decoded.Messages)
}

// dropRolledUp removes the unflushed readings that repeat expired ones. The next flush omits them too.
func (u *unflushedReader) dropRolledUp(slice *scan.Slice) {
	for i := 0; i < len(slice.Series) && len(u.resent) > 0; i++ {
		s := &slice.Series[i]
		rollups := map[int64]*store.Rollup{}
		for j := range s.Summaries {
			if r := &s.Summaries[j]; r.Rollup {
				b := store.Bucket{Count: r.Count, Min: r.Min, Max: r.Max, First: r.First, FirstTime: r.FirstTime, Last: r.Last, LastTime: r.LastTime}
				rollups[store.HourOf(r.FirstTime)] = &store.Rollup{Bucket: b, Coverage: store.Coverage(r.Coverage)}
			}
		}
		if len(rollups) == 0 {
			continue
		}
		s.DeleteFunc(func(j int) bool {
			r := rollups[store.HourOf(s.Times[j])]
			return r != nil && u.resent[moment{slice.Device, s.Times[j]}] && r.Contains(s.Times[j], s.Values[j])
		})
	}
}

// blockPeriods remembers the times in unflushed blocks, so that a query about another period does not decode them.
type blockPeriods struct {
	mu      sync.Mutex
	byIndex map[uint64][]period
	pruned  uint64
}

// period is inclusive.
type period struct{ first, last int64 }

const (
	// blockPeriodsMax bounds the blocks of a shard, which pile up during a database outage.
	blockPeriodsMax = 8192
	// A block has several periods, so that a wrong clock does not make it span decades.
	periodsPerBlock = 6
	periodGapMicros = 60_000_000
)

func (b *blockPeriods) record(index uint64, messages []block.Entry) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.byIndex[index] != nil || len(b.byIndex) >= blockPeriodsMax {
		return
	}
	var list []period
	for i := range messages {
		t := messages[i].Time
		n := slices.IndexFunc(list, func(p period) bool { return p.first-periodGapMicros <= t && t <= p.last+periodGapMicros })
		if n < 0 && len(list) < periodsPerBlock {
			list = append(list, period{t, t})
		}
		if n < 0 {
			n = len(list) - 1
		}
		list[n] = period{min(list[n].first, t), max(list[n].last, t)}
	}
	if b.byIndex == nil {
		b.byIndex = map[uint64][]period{}
	}
	b.byIndex[index] = list
}

func (b *blockPeriods) excludes(index uint64, from, to int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	list, known := b.byIndex[index]
	return known && !slices.ContainsFunc(list, func(p period) bool { return p.last >= from && p.first < to })
}

func (b *blockPeriods) prune(durable uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.pruned != durable {
		b.pruned = durable
		maps.DeleteFunc(b.byIndex, func(index uint64, _ []period) bool { return index <= durable })
	}
}
