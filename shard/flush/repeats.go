package flush

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

const (
	// searchPatience is how long the leader waits for its own files to tell what is stored. After that, rows that
	// were sent again are written again, because the log cannot wait for ever.
	searchPatience = 10 * time.Minute
	// searchRetry is how long it waits for files that have not told the last time, either. Otherwise a shard whose
	// files stay incomplete would write one range in ten minutes.
	searchRetry = 5 * time.Second
)

// search is the leader's question which rows of the next range the embedded store has already. The answer goes into
// the log, so that all replicas write the same.
type search struct {
	from, to uint64
	until    time.Time
	silent   bool // until has passed
	done     bool
	known    machine.RowNumbers
}

// known returns what is known of a due range, which may be another one that ends earlier or later; false: the
// search goes on.
func (f *Flusher) known(from, to uint64, now time.Time) (machine.RowNumbers, uint64, bool) {
	f.mu.Lock()
	s := f.search
	f.mu.Unlock()
	switch {
	case s.to > 0 && s.from == from && s.done:
		return s.known, s.to, true
	case s.to > 0 && s.from == from && now.After(s.until):
		f.mu.Lock()
		f.search.silent = true
		f.mu.Unlock()
		f.logger.Warn("cannot check local files for duplicates: resent readings may be stored twice", "from", s.from, "to", s.to)
		return nil, s.to, true
	case s.to > 0 && s.from == from:
		return nil, 0, false
	case !f.machine.NamesKnown() || !again(f.machine.Blocks(from, to)):
		return nil, to, true
	}
	patience := searchPatience
	if s.silent && !s.done {
		patience = searchRetry
	}
	f.mu.Lock()
	f.search = search{from: from, to: to, until: now.Add(patience)}
	f.mu.Unlock()
	f.Wake()
	return nil, 0, false
}

func again(blocks machine.Blocks) bool {
	for p := range blocks.All() {
		if p.Again() {
			return true
		}
	}
	return false
}

// answer does the search that the leader waits for, once this replica has stored everything before it.
func (f *Flusher) answer(ctx context.Context) error {
	f.mu.Lock()
	s := f.search
	f.mu.Unlock()
	if s.done || s.to == 0 || f.machine.Progress().Durable != s.from {
		return nil
	}
	var err error
	if s.known, err = f.find(ctx, s.from, s.to); err != nil {
		return err
	}
	s.done = true
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.search.from == s.from && f.search.to == s.to {
		f.search = s
	}
	return nil
}

// find returns the rows of a range that equal a stored one, or an earlier one of the range.
func (f *Flusher) find(ctx context.Context, from, to uint64) (machine.RowNumbers, error) {
	var numbers []int64
	b, known, err := f.findHere(ctx, from, to, func(r *telemetry.Row) { numbers = append(numbers, r.Received) })
	if err == nil && f.Earlier != nil { // without a turn: the other shards of the node do not wait for the network
		ctx, cancel := context.WithTimeout(ctx, searchPatience)
		defer cancel()
		err = f.Earlier(ctx, b, known)
	}
	if err != nil {
		return nil, err
	}
	for i := range b.Rows {
		if known[i] {
			numbers = append(numbers, b.Rows[i].Received)
		}
	}
	slices.Sort(numbers)
	var out machine.RowNumbers
	for _, n := range numbers {
		out.Add(uint64(n))
	}
	return out, nil
}

// findHere takes a turn to gather the rows that may be repeats, and to ask the files of this shard for them.
func (f *Flusher) findHere(ctx context.Context, from, to uint64, repeat func(*telemetry.Row)) (*telemetry.Batch, []bool, error) {
	if err := f.turn(ctx, f.node.any); err != nil {
		return nil, nil, err
	}
	defer func() { <-f.node.any }()
	b, err := f.doubtful(from, to, slices.Collect(f.machine.Blocks(from, to).All()))
	if err != nil {
		return nil, nil, err
	}
	b.Rows = slices.DeleteFunc(unique(b.Rows, repeat), func(r telemetry.Row) bool { return !r.Again })
	known, err := f.node.local.Known(ctx, b)
	return b, known, err
}

// doubtful gathers the rows of all devices that may have sent something again, with their numbers in the range in
// the place of the time of receipt. Deleted rows are omitted, because they make no other row a duplicate.
func (f *Flusher) doubtful(from, to uint64, blocks []*machine.Block) (*telemetry.Batch, error) {
	devices := map[string]bool{}
	g := gatherer{sorter: new(sorter)}
	g.devices.reset(0)
	g.sensors.reset(0)
	if err := f.addRepeating(devices, slices.Values(blocks)); err != nil {
		return nil, err
	}
	number, deleted := int64(0), f.machine.DeletedRangesByDevice(slices.Collect(maps.Keys(devices)))
	for _, p := range blocks {
		var last *block.Entry
		wanted := false
		err := f.machine.Readings(p, &g.block, func(e *block.Entry, rd *block.Reading, k readings.Mark) {
			if last == nil {
				g.devices.next(g.block.Devices)
				g.sensors.next(g.block.Sensors)
			}
			if e != last {
				last, wanted = e, devices[g.block.Devices[e.Device]]
			}
			if wanted && !deleted[g.block.Devices[e.Device]].Covers(g.block.Sensors[rd.Sensor], e.Time, e.Received) {
				at := uint32(len(g.cells))
				g.reports = append(g.reports, report{time: e.Time, received: number, device: g.devices.of(e.Device), from: at, to: at + 1, again: k.Again()})
				g.cells = append(g.cells, cell{value: rd.Value.Float64(), sensor: g.sensors.of(rd.Sensor)})
			}
			number++
		})
		if err != nil {
			return nil, err
		}
	}
	b := &telemetry.Batch{
		Namespace: device.Namespace, Shard: f.id, From: from, To: to, Devices: g.devices.sort(), Sensors: g.sensors.sort(), Deleted: deleted,
	}
	b.Rows = g.sorted(make([]telemetry.Row, 0, len(g.cells)), g.devices.rank, g.sensors.rank)
	return b, nil
}

// unique leaves out rows that equal an earlier one, and calls repeat for each of them. The rows are sorted by series
// and time; those of one time, if any of them may be a repeat, are sorted by value, too.
func unique(rows []telemetry.Row, repeat func(*telemetry.Row)) []telemetry.Row {
	value := func(r *telemetry.Row) uint64 { return math.Float64bits(r.Value) }
	out := rows[:0]
	for from, to := 0, 0; from < len(rows); from = to {
		first, doubtful := &rows[from], false
		for to = from; to < len(rows) && rows[to].Time == first.Time && rows[to].Device == first.Device && rows[to].Sensor == first.Sensor; to++ {
			doubtful = doubtful || rows[to].Again
		}
		run := rows[from:to]
		if !doubtful || len(run) == 1 {
			out = append(out, run...)
			continue
		}
		slices.SortStableFunc(run, func(a, b telemetry.Row) int { return cmp.Compare(value(&a), value(&b)) })
		last := ^value(&run[0])
		for i := range run {
			r := run[i] // out may grow over it
			if r.Again && value(&r) == last {
				repeat(&r)
				continue
			}
			last = value(&r)
			out = append(out, r)
		}
	}
	return out
}

// addRepeating adds the devices with readings that may be repeats.
func (f *Flusher) addRepeating(devices map[string]bool, blocks iter.Seq[*machine.Block]) error {
	var b block.Block
	for p := range blocks {
		if !p.Again() {
			continue
		}
		err := f.machine.Readings(p, &b, func(e *block.Entry, _ *block.Reading, k readings.Mark) {
			if id := b.Devices[e.Device]; k.Again() && !devices[id] {
				devices[strings.Clone(id)] = true
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}
