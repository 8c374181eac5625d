package parquet

import (
	"context"
	"fmt"
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/reuse"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// fileMerger merges the rows of neighbouring files into one file. It holds a page
// of each and one row group of the result. It checks the rows that pass, so that damage is found and never written again.
type fileMerger struct {
	store   *Store
	inputs  []store.Segment
	heads   []*cursor // in the order of inputs
	enc     *encoder
	out     func([]byte) error
	sums    blockSums
	parts   []part
	digests []*digester
	group   groupBuilder
	lines   [][]byte     // of the row groups written so far
	rows    []int64      // raw size of each
	without *erasure     // nil: every row stays
	roller  *roller      // nil: none expires
	within  store.Range  // the parts to keep; zero keeps all
	draft   *segmentFile // not nil: the only input, which is not in the store
	excerpt bool         // the feed waits for the result, and ignores its rollups

	// byDigest checks the digest of every part instead of the row sums, which is several times slower.
	byDigest bool

	ofDevice, ofSeries []*cursor // memory of device and series
	moved              int       // rows
}

// groupBuilder gathers the next row group.
type groupBuilder struct {
	batchBuilder
	line []byte // lineage of the runs that are over
	part int    // of the run at hand
	run  uint64 // its rows

	partRows []uint64 // of each part, in all groups so far

	// rowsTarget is set for an object of the tier. Its row groups end with the device that reaches this size.
	rowsTarget int
}

// dictionaryOf numbers strings in order of appearance.
type dictionaryOf struct {
	index map[string]uint32
	names []string
	last  uint32 // the number that was asked for last
}

func (m *fileMerger) open(ctx context.Context, pace func(context.Context, int64) error) error {
	for i := range m.inputs {
		seg := &m.inputs[i]
		f, err := m.openInput(ctx, seg)
		if err != nil {
			return err
		}
		c, err := newCursor(f, &decoder{zstd: m.store.zstd})
		if err != nil {
			f.release()
			return m.store.corrupt(seg, err)
		}
		c.first, c.pace = len(m.parts), pace
		m.heads = append(m.heads, c)
		m.parts = append(m.parts, c.table.parts...)
		m.byDigest = m.byDigest || f.meta.RowSum == 0 && f.meta.Rows > 0
	}
	if err := m.selectParts(); err != nil {
		return err
	}
	m.group.partRows = make([]uint64, len(m.parts))
	if !m.byDigest {
		return nil
	}
	for i := range m.parts {
		r := store.Range{From: m.parts[i].From, To: m.parts[i].To}
		m.digests = append(m.digests, newDigester(m.store.cfg.Namespace, m.inputs[0].Shard, r, digestPartBytes))
	}
	if m.without != nil {
		m.without.begin(m)
		if m.roller = m.without.roller; m.roller != nil {
			m.roller.emit = m.emit
		}
	}
	return nil
}

func (m *fileMerger) close() {
	for _, c := range m.heads {
		c.file.release()
	}
}

// groupMemory keeps the 20 MiB of a row group for the next merge, because the shards of a node are due one after the other.
var groupMemory reuse.Pool[[]telemetry.Row]

func (m *fileMerger) begin() {
	m.enc.begin(0)
	m.enc.wholeDevices = m.group.rowsTarget > objectGroupRows(compactRowsMax)
}

// run writes the merged file and returns its segment.
func (m *fileMerger) run(ctx context.Context) (store.Segment, error) {
	m.begin()
	var rows uint64
	for i := range m.inputs {
		rows += m.inputs[i].Rows
	}
	memory := groupMemory.Get()
	defer groupMemory.Put(memory)
	*memory = slices.Grow(*memory, int(min(rows, groupRows)))
	m.group.rows = *memory
	m.group.reset()
	for _, c := range m.heads {
		if _, err := c.ready(ctx); err != nil {
			return store.Segment{}, m.fault(ctx, c, err)
		}
	}
	for have := m.nextDevice(); len(have) > 0; have = m.nextDevice() {
		if err := m.device(ctx, have); err != nil {
			return store.Segment{}, err
		}
	}
	if m.roller != nil {
		if err := m.roller.endDevice(); err != nil {
			return store.Segment{}, err
		}
	}
	if err := m.endGroup(); err != nil {
		return store.Segment{}, err
	}
	if !m.byDigest && !m.sumsMatch() {
		return store.Segment{}, errRowSum
	}
	return m.finish(ctx)
}

// sumsMatch reports whether the result has the rows that the inputs were written with.
func (m *fileMerger) sumsMatch() bool {
	var want uint64
	for _, c := range m.heads {
		want += c.file.meta.RowSum
	}
	return m.enc.rowSum.sum == want && slices.EqualFunc(m.parts, m.group.partRows, func(p part, rows uint64) bool { return p.Rows == rows })
}

// fault names the input whose content is wrong.
func (m *fileMerger) fault(ctx context.Context, c *cursor, err error) error {
	return m.store.damage(ctx, &m.inputs[slices.Index(m.heads, c)], err)
}

// nextDevice returns the cursors that stand at the least device, in log order. Most devices are in most inputs, so a heap
// would compare more.
func (m *fileMerger) nextDevice() []*cursor {
	have := m.ofDevice[:0]
	for _, c := range m.heads {
		switch {
		case c.ended():
		case len(have) == 0 || c.head.device == have[0].head.device:
			have = append(have, c)
		case c.head.device < have[0].head.device:
			have = append(have[:0], c)
		}
	}
	m.ofDevice = have
	return have
}

// device moves all rows of the device at which the cursors stand, sensor by sensor.
func (m *fileMerger) device(ctx context.Context, have []*cursor) error {
	device := have[0].head.device
	if !m.byDigest && m.isInPages(device, have) {
		return m.copyDevice(ctx, device, have)
	}
	for len(have) > 0 {
		sensor, in := have[0].head.sensor, m.ofSeries[:0]
		for _, c := range have {
			if c.head.sensor != sensor {
				if c.head.sensor > sensor {
					continue
				}
				sensor, in = c.head.sensor, in[:0]
			}
			in = append(in, c)
		}
		m.ofSeries = in
		if err := m.series(ctx, device, sensor, in); err != nil {
			return err
		}
		still := have[:0]
		for _, c := range have {
			if c.head.device == device && !c.ended() {
				still = append(still, c)
			}
		}
		have = still
	}
	return nil
}

// series moves all rows of one series by time and log order. The cursors are those that stand at it, in log order.
func (m *fileMerger) series(ctx context.Context, device, sensor string, in []*cursor) error {
	for len(in) > 0 {
		at := 0
		for i, c := range in {
			if c.head.time < in[at].head.time {
				at = i
			}
		}
		c := in[at]
		end := c.seriesEnd()
		if end > c.row+1 {
			end = c.row + 1 + ahead(c.dec.times[c.row+1:end], in, at)
		}
		if err := m.move(ctx, c, device, sensor, end); err != nil {
			return err
		}
		if _, err := c.ready(ctx); err != nil {
			return m.fault(ctx, c, err)
		}
		if c.ended() || c.head.sensor != sensor || c.head.device != device {
			if at == 0 {
				in = in[1:]
			} else {
				in = slices.Delete(in, at, at+1)
			}
		}
	}
	return nil
}

// ahead is how many of these times of in[at] come before the rows at which the others stand.
func ahead(times []int64, in []*cursor, at int) int {
	next := -1
	for i, c := range in {
		if i != at && (next < 0 || c.head.time < in[next].head.time) {
			next = i
		}
	}
	if next < 0 {
		return len(times)
	}
	n := 0
	for t := in[next].head.time; n < len(times) && (times[n] < t || times[n] == t && at < next); {
		n++
	}
	return n
}

// move takes the rows of a cursor up to end, which are of one series.
func (m *fileMerger) move(ctx context.Context, c *cursor, device, sensor string, end int) error {
	for c.row < end {
		if m.group.full(device) {
			if err := m.endGroup(); err != nil {
				return err
			}
		}
		r := c.at(c.row)
		p, err := c.take()
		if err != nil {
			return m.fault(ctx, c, err)
		}
		if !m.keeps(c.first + p) {
			continue
		}
		if m.byDigest {
			m.digests[c.first+p].row(device, sensor, &r)
		}
		if m.roller != nil {
			if err := m.roller.add(device, namedRow{r, sensor, c.first + p}); err != nil {
				return err
			}
		} else if m.without == nil || m.without.row(&m.parts[c.first+p], c.first+p, device, sensor, &r) {
			m.group.add(device, sensor, r, c.first+p)
		}
		if m.moved++; m.moved%yieldRows == 0 {
			m.enc.work.Yield()
		}
	}
	return nil
}

// emit takes a row from the roller.
func (m *fileMerger) emit(device string, r *namedRow) error {
	if m.group.full(device) {
		if err := m.endGroup(); err != nil {
			return err
		}
	}
	if m.without.row(&m.parts[r.part], r.part, device, r.name, &r.Row) {
		m.group.add(device, r.name, r.Row, r.part)
	}
	return nil
}

// yieldRows take 50 to 300 us to merge.
const yieldRows = 1024

func (g *groupBuilder) reset() {
	g.rows, g.devices, g.line, g.run, g.part = g.rows[:0], g.devices[:0], g.line[:0], 0, 0
	g.sensors = dictionaryOf{index: map[string]uint32{}}
}

// full reports whether a row of the device begins another row group.
func (g *groupBuilder) full(device string) bool {
	n := len(g.devices)
	return len(g.rows) >= groupRows || len(g.sensors.names) >= mergedNamesMax || (n >= groupDevices || g.rowsTarget > 0 && len(g.rows) >= g.rowsTarget) && g.devices[n-1] != device
}

func (g *groupBuilder) add(device, sensor string, r telemetry.Row, p int) {
	g.batchBuilder.add(device, sensor, r)
	g.countRow(p)
}

// countRow adds a row of a part to the lineage.
func (g *groupBuilder) countRow(p int) {
	if p != g.part {
		g.endRun()
	}
	g.part = p
	g.run++
}

func (g *groupBuilder) endRun() {
	if g.run > 0 {
		g.partRows[g.part] += g.run
		g.line = wire.AppendUint(wire.AppendUint(g.line, uint64(g.part)), g.run)
	}
	g.run = 0
}

// endGroup writes the row group that was gathered.
func (m *fileMerger) endGroup() error {
	g := &m.group
	if len(g.rows) == 0 {
		return nil
	}
	b := g.batch()
	ends, err := m.enc.rowGroups(b, b.Rows)
	if err != nil {
		return fmt.Errorf("encode row group %d: %w", len(m.lines), err)
	}
	g.endRun()
	for _, line := range divideLineage(g.line, ends) {
		m.lines = append(m.lines, m.enc.fast.EncodeAll(line, nil))
		m.rows = append(m.rows, int64(len(line)))
	}
	g.reset()
	for _, c := range m.heads {
		clear(c.merged)
	}
	return m.handOn()
}

// handOn gives what is encoded to the file.
func (m *fileMerger) handOn() error {
	e := m.enc
	m.sums.add(e.out)
	if err := m.out(e.out); err != nil {
		return err
	}
	e.base, e.out = e.at(), e.out[:0]
	return nil
}

// finish writes what is behind the rows.
func (m *fileMerger) finish(ctx context.Context) (store.Segment, error) {
	e := m.enc
	table := partsTable{}
	for i, line := range m.lines {
		table.lines = append(table.lines, lineage{at: e.at(), size: int64(len(line)), raw: m.rows[i]})
		e.out = append(e.out, line...)
	}
	for _, c := range m.heads {
		if err := m.extras(ctx, c); err != nil {
			return store.Segment{}, err
		}
	}
	table.parts = m.parts
	shard, ns := m.inputs[0].Shard, m.store.cfg.Namespace
	meta := metadata{Namespace: ns, Segment: store.Segment{Shard: shard, From: m.parts[0].From, To: m.parts[len(m.parts)-1].To, Parts: len(m.parts)}}
	meta.RowSum = e.rowSum.sum
	meta.Summaries = e.writeSummaries()
	meta.Alerts = e.writeAlerts()
	for i := range m.parts {
		addPart(&meta.Segment, &m.parts[i])
	}
	for i := range m.inputs {
		meta.Erased = max(meta.Erased, m.inputs[i].Erased)
		meta.Rolled = meta.Rolled || m.inputs[i].Rolled || m.roller != nil
	}
	if m.without != nil {
		meta.Erased = m.without.upTo
	}
	if p := &m.parts[0]; len(m.parts) == 1 { // a single flush has no table
		meta.Digest, meta.ExtraOffset, meta.ExtraBytes, meta.ExtraRawBytes = p.Digest, p.extra.at, p.extra.size, p.extra.raw
	} else {
		meta.Digest = partsDigest(ns, shard, m.parts)
		raw := table.append(nil)
		meta.PartsOffset, meta.PartsRawBytes = e.at(), int64(len(raw))
		e.out = e.fast.EncodeAll(raw, e.out)
		meta.PartsBytes = e.at() - meta.PartsOffset
	}
	if err := e.pageIndex(); err != nil { // last, so that one request gets it with the footer
		return store.Segment{}, err
	}
	if err := m.handOn(); err != nil {
		return store.Segment{}, err
	}
	meta.Body, meta.Blocks = e.base, m.sums.end()
	var err error
	if e.out, err = appendFooter(e.out, &meta, e.groups); err != nil {
		return store.Segment{}, err
	}
	meta.Bytes = e.at()
	return meta.Segment, m.out(e.out)
}

// extras copies the device updates and anomalies of a file's parts. They are decoded only to complete the digests.
func (m *fileMerger) extras(ctx context.Context, c *cursor) error {
	for i := max(c.first, 0); i < min(c.first+len(c.table.parts), len(m.parts)); i++ {
		var b telemetry.Batch
		if m.byDigest {
			if err := m.checkDigest(c, i, &b); err != nil {
				return m.fault(ctx, c, err)
			}
		}
		if err := m.extra(c, &m.parts[i], i, &b); err != nil {
			return m.fault(ctx, c, err)
		}
		m.enc.addAlerts(b.Anomalies)
		if len(m.enc.out) > extrasAtOnceBytes {
			if err := m.handOn(); err != nil {
				return err
			}
		}
	}
	if !m.byDigest {
		if err := m.copyAlerts(ctx, c); err != nil {
			return m.fault(ctx, c, err)
		}
	}
	return nil
}

// extrasAtOnceBytes keeps small extras from being written one by one.
const extrasAtOnceBytes = 1 << 20

// checkDigest decodes the extra of part i into b. All rows must have passed.
func (m *fileMerger) checkDigest(c *cursor, i int, b *telemetry.Batch) error {
	p := &m.parts[i]
	if err := m.heads[0].dec.extraOf(c.file, p, b); err != nil { // each decoder that unpacks extras grows by megabytes
		return err
	}
	if have := m.digests[i].end(p.Messages, b.Updates, b.Anomalies); have != p.Digest {
		return &DigestError{Shard: m.inputs[0].Shard, From: p.From, To: p.To, Have: have, Want: p.Digest}
	}
	m.digests[i] = nil
	return nil
}

func (m *fileMerger) copyAlerts(ctx context.Context, c *cursor) error {
	frames, err := c.dec.alertFrames(ctx, c.file)
	if err != nil {
		return err
	}
	for i := range frames {
		list, err := c.dec.alerts(c.file, &frames[i], nil)
		if err != nil {
			return err
		}
		m.enc.addAlerts(list)
	}
	return nil
}

// extra copies what a part has beside its rows, or what stays of that.
func (m *fileMerger) extra(c *cursor, p *part, i int, b *telemetry.Batch) error {
	e, old := m.enc, p.extra
	if m.without == nil && old.size == 0 {
		return nil
	}
	if m.without != nil {
		raw, err := m.without.end(p, i, b)
		if err != nil || len(raw) == 0 {
			p.extra = pieceOfFile{}
			return err
		}
		p.extra.at, p.extra.raw = e.at(), int64(len(raw))
		e.out = e.fast.EncodeAll(raw, e.out)
	} else {
		raw, err := c.file.read(old.at, old.size, &m.heads[0].dec.raw)
		if err != nil {
			return err
		}
		p.extra.at = e.at()
		e.out = append(e.out, raw...)
	}
	p.extra.size = e.at() - p.extra.at
	return nil
}
