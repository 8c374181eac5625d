package tail

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sort"
	"strings"

	"github.com/sluice-iot/sluice/internal/lib/background"
	"github.com/sluice-iot/sluice/shard/device/feed"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// row is a record and the entry that it came from.
type row struct {
	store.Record
	entry uint64
}

func compareRows(a, b row) int {
	if a.entry != b.entry {
		return cmp.Compare(a.entry, b.entry)
	}
	if a.Received != b.Received { // the usual case, without building keys
		return cmp.Compare(a.Received, b.Received)
	}
	return feed.KeyOf(&a.Record).Compare(feed.KeyOf(&b.Record))
}

// position returns the position directly after the row.
func (x *row) position(epoch uint64) feed.Position {
	return feed.Position{Index: x.entry - 1, After: feed.KeyOf(&x.Record), Epoch: epoch}
}

// A chunk has all rows between two positions, in the order of the feed. It is immutable.
type chunk struct {
	from, to feed.Position
	rows     []row
	stored   bool // read from the store
}

func newChunk(from feed.Position, to uint64, rows []row) *chunk {
	slices.SortFunc(rows, compareRows)
	c := &chunk{from: from, to: from.At(to), rows: slices.CompactFunc(rows, func(a, b row) bool { return compareRows(a, b) == 0 })}
	c.rows = c.after(from)
	return c
}

// covers reports whether a read at a position can use the chunk.
func (c *chunk) covers(at feed.Position) bool { return !at.Before(c.from) && at.Before(c.to) }

// after returns the rows that a position has not read.
func (c *chunk) after(at feed.Position) []row {
	return c.rows[sort.Search(len(c.rows), func(i int) bool { return at.Before(c.rows[i].position(0)) }):]
}

// take appends the records after a position and up to the entry end, until out has limit. It returns the new position.
func (c *chunk) take(out []store.Record, at feed.Position, end uint64, limit int, deleted func(*row) bool) ([]store.Record, feed.Position) {
	rows := c.after(at)
	out = slices.Grow(out, min(len(rows), limit-len(out)))
	for i := range rows {
		x := &rows[i]
		if x.entry > end {
			break
		}
		if len(out) == limit {
			if previous := &rows[i-1]; previous.entry == x.entry {
				return out, previous.position(at.Epoch)
			}
			return out, at.At(x.entry - 1)
		}
		if !deleted(x) {
			out = append(out, x.Record)
		}
	}
	if c.to.Index >= end {
		return out, at.At(end)
	}
	to := c.to
	to.Epoch = at.Epoch
	return out, to
}

// chunk returns the next rows after a position, or nil if they have to be flushed first. From the log it reads about want
// rows, of the entries up to end.
func (r *Reader) chunk(ctx context.Context, f *machine.Feed, at feed.Position, end uint64, want int) (*chunk, error) {
	if c, err := r.fromLog(ctx, f, at, end, want); c != nil || err != nil {
		return c, err
	}
	p := r.machine.Progress()
	if at.Index >= p.Durable {
		return nil, nil
	}
	return r.cache.load(ctx, source{r, f.Since}, at, func(rowsMax int) (*chunk, error) { return r.fromStore(ctx, f, at, &p, rowsMax) })
}

// fromLog returns nil if the next entry has left the log, or if only a flush can decide on its rows.
func (r *Reader) fromLog(ctx context.Context, f *machine.Feed, at feed.Position, end uint64, want int) (*chunk, error) {
	to := r.machine.Cut(at.Index, end, want, (*machine.Block).AllRows)
	blocks := r.machine.Blocks(at.Index, to)
	if r.machine.Progress().Kept > at.Index {
		return nil, nil
	}
	total := 0
	for p := range blocks.All() {
		total += p.AllRows()
	}
	rows := make([]row, 0, total)
	var b block.Block
	names := map[string]string{} // the block's memory is reused
	keep := func(name string) string {
		kept, ok := names[name]
		if !ok {
			kept = strings.Clone(name)
			names[kept] = kept
		}
		return kept
	}
	duplicates := r.newDuplicateFinder(f.Durable)
	for p := range blocks.All() {
		// The flush finds old duplicates. Before Since, it may write no entry index, and thereby change the order.
		if p.Again() && !duplicates.takes(p.Index()) || p.Index() < f.Since {
			to = p.Index() - 1
			break
		}
		var doubtful []row
		before := len(rows)
		err := r.machine.Readings(p, &b, func(e *block.Entry, rd *block.Reading, k readings.Mark) {
			point := store.Point{Time: e.Time, Received: e.Received, Sensor: keep(b.Sensors[rd.Sensor]), Value: rd.Value.Float64(), Score: k.Score, Quality: k.Quality}
			if x := (row{store.Record{Device: keep(b.Devices[e.Device]), Point: point}, p.Index()}); k.Again() {
				doubtful = append(doubtful, x)
			} else {
				rows = append(rows, x)
			}
		})
		if err != nil && p.Index() > r.machine.Progress().Durable {
			return nil, fmt.Errorf("read the feed from the log: %w", err)
		}
		if err != nil { // flushed and truncated in the meantime
			return nil, nil
		}
		originals, ok := duplicates.originals(ctx, doubtful)
		if !ok {
			rows = rows[:before]
			to = p.Index() - 1
			break
		}
		rows = append(rows, originals...)
	}
	if to == at.Index {
		return nil, nil
	}
	return newChunk(at, to, rows), nil
}

// fromStore returns a chunk of at most rowsMax rows. With rowsMax 0, it returns the rest of one flush.
func (r *Reader) fromStore(ctx context.Context, f *machine.Feed, at feed.Position, p *machine.Progress, rowsMax int) (*chunk, error) {
	batches, to, err := r.store.ReadFeed(ctx, r.shard, at.Index, p.Durable, p.Watermarks, max(1, rowsMax))
	if err != nil {
		return nil, fmt.Errorf("read the feed from the store: %w", err)
	}
	work, total := background.Of(background.Begin(ctx)), 0
	for _, b := range batches {
		total += len(b.Rows)
	}
	rows := make([]row, 0, total)
	for _, b := range batches {
		var index telemetry.EntryIndex
		if b.To >= f.Since { // earlier flushes have no index, or only on some replicas
			if index, err = telemetry.ReadEntryIndex(b.Entries); err != nil {
				return nil, fmt.Errorf("read flush (%d, %d]: %w", b.From, b.To, err)
			}
		}
		for i := range b.Rows {
			x := &b.Rows[i]
			device, sensor := b.Devices[x.Device], b.Sensors[x.Sensor]
			if entry := cmp.Or(index.Entry(device, sensor, x), b.To); entry > at.Index && entry <= min(to, b.To) && !telemetry.IsRollup(sensor) {
				point := store.Point{Time: x.Time, Received: x.Received, Sensor: sensor, Value: x.Value, Score: x.Score, Quality: x.Quality}
				rows = append(rows, row{store.Record{Device: device, Point: point}, entry})
			}
			if i%1024 == 0 {
				work.Yield()
			}
		}
	}
	c := newChunk(at, to, rows)
	if rowsMax > 0 && len(c.rows) > rowsMax {
		c.rows = c.rows[:rowsMax]
		c.to = c.rows[rowsMax-1].position(0)
	}
	if len(c.rows) < total/2 {
		c.rows = slices.Clone(c.rows)
	}
	c.stored = true
	return c, nil
}
