package flush

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"github.com/sluice-iot/sluice/device"
	"github.com/sluice-iot/sluice/device/readings"
	"github.com/sluice-iot/sluice/internal/lib/background"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// batch compacts pending blocks: repeats out, dictionaries sorted, rows sorted
// by device, sensor, time and log order. Only readings of the wanted lanes count, and not
// those that are known to be stored, by their numbers in the range.
// A shared database also gets the changes of attributes, and no rows that were deleted since:
// what it has lost is written again, long after it has followed the deletion. Files get it, because all replicas must
// write the same.
func (f *Flusher) batch(work *background.Work, from, to uint64, blocks []*machine.Block, want lanes, known machine.RowNumbers) (*telemetry.Batch, error) {
	stored, number := known.Ascending(), uint64(0)
	rows := 0
	for _, p := range blocks {
		rows += want.rows(p)
	}
	// In one piece: growing it from block to block took as long as all the rest.
	devices := min(rows, f.machine.Progress().Devices)
	g := gatherer{devices: newDictionary(devices), sensors: newDictionary(0), memory: &f.node.memory, rows: f.node.memory.take(rows)}
	var change func(telemetry.Lane, telemetry.Change)
	deleted, index := uint64(0), uint64(0)
	if f.node.shared != nil {
		deleted = f.machine.LatestDeletion()
		keep := g.changed(want)
		change = func(l telemetry.Lane, c telemetry.Change) {
			if index >= deleted || !f.machine.DeletedAfter(c.Device, index) {
				keep(l, c)
			}
		}
	}
	var entries *telemetry.EntryIndexBuilder
	if f.machine.NeedsEntryIndex(to) {
		entries = new(telemetry.EntryIndexBuilder)
	}
	for _, p := range blocks {
		index = p.Index()
		g.devices.next()
		g.sensors.next()
		err := f.machine.Read(p, &g.block, func(e *block.Entry, rd *block.Reading, k readings.Mark) {
			number++
			if !want.has(k.Lane) || stored(number-1) || index < deleted && f.isDeleted(index, &g.block, e, rd) {
				return
			}
			g.rows = append(g.rows, telemetry.Row{
				Time: e.Time, Received: e.Received, Value: rd.Value.Float64(),
				Device: g.devices.of(e.Device, g.block.Devices), Sensor: g.sensors.of(rd.Sensor, g.block.Sensors),
				Score: k.Score, Quality: k.Quality, Again: k.Again(),
			})
			if entries != nil {
				entries.Add(index, g.block.Devices[e.Device], g.block.Sensors[rd.Sensor], &g.rows[len(g.rows)-1])
			}
		}, change)
		if err != nil {
			return nil, err
		}
		work.Yield()
	}
	b := &telemetry.Batch{
		Namespace: device.Namespace, Shard: f.id, From: from, To: to,
		Devices: g.devices.sort(), Sensors: g.sensors.sort(), Rows: g.sorted(), Changes: g.sortedChanges(),
	}
	if entries != nil {
		b.Entries = entries.Encode()
	}
	return b, nil
}

// isDeleted reports whether a reading of the block at an index was deleted, with its device or in a time range.
func (f *Flusher) isDeleted(index uint64, b *block.Block, e *block.Entry, rd *block.Reading) bool {
	id := b.Devices[e.Device]
	return f.machine.DeletedAfter(id, index) || f.machine.DeletedRanges(id).Covers(b.Sensors[rd.Sensor], e.Time, e.Received)
}

type gatherer struct {
	block            block.Block
	devices, sensors dictionary
	memory           *rowMemory
	rows             []telemetry.Row
	changes          []telemetry.Change
	texts            map[string]string // of changes: most repeat
}

// changed takes the changes of attributes that messages of some lanes have made.
func (g *gatherer) changed(want lanes) func(telemetry.Lane, telemetry.Change) {
	keep := func(s string) string { // the block's memory is reused
		kept, ok := g.texts[s]
		if !ok {
			if g.texts == nil {
				g.texts = map[string]string{}
			}
			kept = strings.Clone(s)
			g.texts[kept] = kept
		}
		return kept
	}
	return func(lane telemetry.Lane, c telemetry.Change) {
		if want.has(lane) {
			c.Device, c.Attribute, c.Value = keep(c.Device), keep(c.Attribute), keep(c.Value)
			g.changes = append(g.changes, c)
		}
	}
}

// sortedChanges brings those of a device together and keeps their order.
func (g *gatherer) sortedChanges() []telemetry.Change {
	slices.SortStableFunc(g.changes, func(a, b telemetry.Change) int { return strings.Compare(a.Device, b.Device) })
	return g.changes
}

// rowMemory keeps the memory of batches for the next ones: a batch takes 10 MB, and
// fresh pages cost as much as sorting it. What is not used for a while the garbage
// collector takes.
type rowMemory struct{ pool sync.Pool }

// rowsRound is what a batch's memory is rounded up to, so that it does for the next
// one, which is a little larger or smaller.
const rowsRound = 1 << 14

// take returns an empty slice with room for n rows.
func (m *rowMemory) take(n int) []telemetry.Row {
	if have, ok := m.pool.Get().(*[]telemetry.Row); ok && cap(*have) >= n {
		return (*have)[:0]
	}
	if n > rowsRound {
		n = (n + rowsRound - 1) / rowsRound * rowsRound
	}
	return make([]telemetry.Row, 0, n)
}

// give takes back what nobody uses any more.
func (m *rowMemory) give(rows []telemetry.Row) { m.pool.Put(&rows) }

// sorted renames the rows to the sorted dictionaries and sorts them by device,
// sensor, time and log order: a stable counting sort by series, and a sort of those
// series whose readings did not come in the order of their time.
func (g *gatherer) sorted() []telemetry.Row {
	for i := range g.rows {
		r := &g.rows[i]
		r.Device, r.Sensor = g.devices.rank[r.Device], g.sensors.rank[r.Sensor]
	}
	rows, spare := g.memory.take(len(g.rows))[:len(g.rows)], g.rows
	devices, sensors := len(g.devices.names), len(g.sensors.names)
	if devices*sensors <= max(len(rows), seriesMin) {
		countingSort(rows, g.rows, devices*sensors, func(r *telemetry.Row) int { return int(r.Device)*sensors + int(r.Sensor) })
	} else { // too many pairs to count: by sensor first, then by device
		countingSort(rows, g.rows, sensors, func(r *telemetry.Row) int { return int(r.Sensor) })
		countingSort(g.rows, rows, devices, func(r *telemetry.Row) int { return int(r.Device) })
		rows, spare = g.rows, rows
	}
	g.memory.give(spare)
	byTime := func(a, b telemetry.Row) int { return cmp.Compare(a.Time, b.Time) }
	for from := 0; from < len(rows); {
		to := from + 1
		for to < len(rows) && rows[to].Device == rows[from].Device && rows[to].Sensor == rows[from].Sensor {
			to++
		}
		if series := rows[from:to]; !slices.IsSortedFunc(series, byTime) {
			slices.SortStableFunc(series, byTime)
		}
		from = to
	}
	return rows
}

// seriesMin is how many pairs of device and sensor are counted in any case: 32 KiB.
const seriesMin = 4096

const dayMicros = 24 * 3600 * 1_000_000

// byDay brings the rows of one day (UTC) together and keeps their order: chunks
// of the database are whole days, and each is opened once.
func byDay(rows []telemetry.Row) {
	day := func(r *telemetry.Row) int64 {
		d := r.Time / dayMicros
		if r.Time%dayMicros < 0 {
			d--
		}
		return d
	}
	slices.SortStableFunc(rows, func(a, b telemetry.Row) int { return cmp.Compare(day(&a), day(&b)) })
}

// countingSort copies src to dst in the order of key, which is below n.
func countingSort(dst, src []telemetry.Row, n int, key func(*telemetry.Row) int) {
	starts := make([]int, n+1)
	for i := range src {
		starts[key(&src[i])+1]++
	}
	for k := range n {
		starts[k+1] += starts[k]
	}
	for i := range src {
		k := key(&src[i])
		dst[starts[k]] = src[i]
		starts[k]++
	}
}

// lanes is a set of lanes, a bit each.
type lanes uint8

const bothLanes = lanes(1<<telemetry.LaneLive | 1<<telemetry.LaneLate)

func (l lanes) has(lane telemetry.Lane) bool { return l>>lane&1 == 1 }

// rows counts those of a block.
func (l lanes) rows(p *machine.Block) int {
	n := 0
	for lane := range telemetry.Lane(telemetry.Lanes) {
		if l.has(lane) {
			n += p.Rows(lane)
		}
	}
	return n
}
