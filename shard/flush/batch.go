package flush

import (
	"cmp"
	"math/bits"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/internal/lib/background"
	"github.com/sluice-iot/sluice/internal/lib/reuse"
	"github.com/sluice-iot/sluice/internal/lib/strsort"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/readings"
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
	rows, messages := 0, 0
	for _, p := range blocks {
		rows += want.rows(p)
		messages += int(p.Messages(telemetry.LaneLive) + p.Messages(telemetry.LaneLate))
	}
	messages = min(messages, rows)
	g := gatherer{flusher: f, want: want, sorter: sorters.Get()}
	defer sorters.Put(g.sorter)
	g.reset(messages, rows)
	g.devices.reset(min(messages, f.machine.Progress().Devices))
	g.sensors.reset(0)
	if len(known) > 0 {
		g.known = known.Ascending()
	}
	if f.node.shared != nil {
		g.deleted = f.machine.LatestDeletion()
		g.onChange = g.addChange
	}
	if f.machine.NeedsEntryIndex(to) {
		g.entries = new(telemetry.EntryIndexBuilder)
	}
	for _, p := range blocks {
		if err := g.addBlock(p); err != nil {
			return nil, err
		}
		work.Yield()
	}
	b := &telemetry.Batch{
		Namespace: device.Namespace, Shard: f.id, From: from, To: to,
		Devices: g.devices.sort(), Sensors: g.sensors.sort(), Changes: g.sortedChanges(),
	}
	b.Rows = g.sorted(f.node.memory.take(len(g.cells)), g.devices.rank, g.sensors.rank)
	if g.entries != nil {
		b.Entries = g.entries.Encode()
	}
	return b, nil
}

// isDeleted reports whether a reading of the block at an index was deleted, with its device or in a time range.
func (f *Flusher) isDeleted(index uint64, b *block.Block, e *block.Entry, rd *block.Reading) bool {
	id := b.Devices[e.Device]
	return f.machine.DeletedAfter(id, index) || f.machine.DeletedRanges(id).Covers(b.Sensors[rd.Sensor], e.Time, e.Received)
}

// gatherer selects the readings and changes of one batch.
type gatherer struct {
	*sorter
	flusher  *Flusher
	want     lanes
	known    func(number uint64) bool               // nil if no row is known to be stored
	deleted  uint64                                 // blocks before this index may have deleted readings
	entries  *telemetry.EntryIndexBuilder           // nil if the feed needs none
	onChange func(telemetry.Lane, telemetry.Change) // nil if the store takes no changes

	marks  machine.MarkReader
	index  uint64 // of the current block
	number uint64 // of the next row in the range

	changes []telemetry.Change
	texts   map[string]string // of changes: most repeat
}

func (g *gatherer) addBlock(p *machine.Block) error {
	g.index = p.Index()
	marks, err := g.flusher.machine.Marks(p, &g.block, &g.marks, g.onChange)
	if len(marks) == 0 {
		return err
	}
	g.devices.next(g.block.Devices)
	g.sensors.next(g.block.Sensors)
	for i := range g.block.Messages {
		e := &g.block.Messages[i]
		g.addMessage(e, marks[e.Readings.From:e.Readings.To])
	}
	return nil
}

func (g *gatherer) addMessage(e *block.Entry, marks []readings.Mark) {
	b := &g.block
	values := b.ReadingsOf(e)
	var current *report
	for i := range marks {
		k, rd := &marks[i], &values[i]
		if !k.Stored() {
			continue
		}
		g.number++
		if !g.want.has(k.Lane) || g.known != nil && g.known(g.number-1) || g.index < g.deleted && g.flusher.isDeleted(g.index, b, e, rd) {
			continue
		}
		if current == nil || current.quality != k.Quality || current.again != k.Again() {
			g.reports = append(g.reports, report{}) // a literal would be copied from the stack, which stalls
			current = &g.reports[len(g.reports)-1]
			current.time, current.received = e.Time, e.Received
			current.quality, current.again = k.Quality, k.Again()
			current.device = g.devices.of(e.Device)
			current.from = uint32(len(g.cells))
		}
		g.cells = append(g.cells, cell{value: rd.Value.Float64(), score: k.Score, sensor: g.sensors.of(rd.Sensor)})
		current.to = uint32(len(g.cells))
		if g.entries != nil {
			var row telemetry.Row
			current.fill(&row, &g.cells[len(g.cells)-1])
			g.entries.Add(g.index, b.Devices[e.Device], b.Sensors[rd.Sensor], &row)
		}
	}
}

// addChange takes the change of an attribute, unless it is of another lane or its device was deleted.
func (g *gatherer) addChange(lane telemetry.Lane, c telemetry.Change) {
	if !g.want.has(lane) || g.index < g.deleted && g.flusher.machine.DeletedAfter(c.Device, g.index) {
		return
	}
	c.Device, c.Attribute, c.Value = g.devices.keep(c.Device), g.intern(c.Attribute), g.intern(c.Value)
	g.changes = append(g.changes, c)
}

// intern copies a text, because the block's memory is reused.
func (g *gatherer) intern(s string) string {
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

// sortedChanges brings those of a device together and keeps their order.
func (g *gatherer) sortedChanges() []telemetry.Change {
	if len(g.changes) == 0 {
		return nil
	}
	devices, order := strsort.Sorted(len(g.changes), func(i uint32) string { return g.changes[i].Device })
	for from, to := 0, 1; to <= len(order); to++ {
		if to == len(order) || devices[to] != devices[from] {
			slices.Sort(order[from:to]) // strsort is not stable
			from = to
		}
	}
	sorted := make([]telemetry.Change, len(order))
	for k, i := range order {
		sorted[k] = g.changes[i]
	}
	return sorted
}

// rowMemory keeps the memory of batches for the next ones: a batch takes 10 MB, and
// fresh pages cost as much as sorting it. What is not used for a while the garbage
// collector takes.
type rowMemory struct{ pool reuse.Pool[[]telemetry.Row] }

// rowsRound is what a batch's memory is rounded up to, so that it does for the next
// one, which is a little larger or smaller.
const rowsRound = 1 << 14

// take returns an empty slice with room for n rows.
func (m *rowMemory) take(n int) []telemetry.Row {
	if have := m.pool.Take(); have != nil && cap(*have) >= n {
		return (*have)[:0]
	}
	switch {
	case n > rowsLarge/4 && n <= rowsLarge+rowsRound: // the files of a large shard differ twofold in size
		n = min(1<<bits.Len(uint(n)), rowsLarge+rowsRound)
	case n > rowsRound:
		n = (n + rowsRound - 1) / rowsRound * rowsRound
	}
	return make([]telemetry.Row, 0, n)
}

// give takes back what nobody uses any more.
func (m *rowMemory) give(rows []telemetry.Row) { m.pool.Put(&rows) }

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

// lanes is a set of lanes, a bit each.
type lanes uint8

const (
	liveLane  = lanes(1 << telemetry.LaneLive)
	bothLanes = lanes(1<<telemetry.LaneLive | 1<<telemetry.LaneLate)
)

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
