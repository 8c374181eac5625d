package machine

import (
	"errors"
	"fmt"
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/telemetry"
)

// errFlushStale answers a flush decision that does not begin at the watermark, because
// another leader's decision came first.
var errFlushStale = errors.New("flush does not begin at the watermark")

// Block is an applied block of the log that the store does not hold yet, or that is
// kept for a database that might lose it again. The results of its methods never change.
// Machine.Readings reads its readings.
type Block struct {
	index, term uint64
	data        []byte                  // nil: read it from the log, unless there are no rows
	pinned      bool                    // came with a snapshot: the log may not have it
	messages    [telemetry.Lanes]uint32 // applied
	rows        [telemetry.Lanes]uint32 // readings that become rows
	marks       []readings.Mark         // one per reading of the block, in its order, then changes; nil: see spilled
	spilled     *spillFile
	offset      int64      // of the marks in spilled
	marked      int        // marks that are there; 0: a store needs nothing of this block
	parked      *spillFile // data of a pinned block that memory had no room for
	at          int64      // ... and where it is there
	size        int
	again       bool // some of its rows may be repeats, see readings.Mark.Again
}

// Again reports whether some of its rows may be repeats, see [readings.Mark.Again].
func (p *Block) Again() bool { return p.again }

// Index is that of its entry.
func (p *Block) Index() uint64 { return p.index }

// Rows counts its readings that become rows of a lane.
func (p *Block) Rows(lane telemetry.Lane) int { return int(p.rows[lane]) }

// AllRows counts the rows of both lanes.
func (p *Block) AllRows() int {
	return int(p.rows[telemetry.LaneLive]) + int(p.rows[telemetry.LaneLate])
}

// Brings reports whether a flush of a lane has to read the block. Messages without readings,
// and puts, bring changes of attributes but no rows, and they are all in the live lane.
func (p *Block) Brings(lane telemetry.Lane) bool {
	return p.rows[lane] > 0 || lane == telemetry.LaneLive && p.marked > 0 && (p.messages[lane] > 0 || p.AllRows() == 0)
}

// Weight is what the block adds to a flush of a lane: its rows, and what else is marked, since
// a message of one reading may change 256 attributes.
func (p *Block) Weight(lane telemetry.Lane) int {
	if !p.Brings(lane) {
		return 0
	}
	return p.Rows(lane) + p.marked - p.AllRows()
}

// Messages counts its messages of a lane that were applied.
func (p *Block) Messages(lane telemetry.Lane) uint64 { return uint64(p.messages[lane]) }

// Lacks reports whether a store with these watermarks lacks rows of the block.
func (p *Block) Lacks(at telemetry.Watermarks) bool {
	for lane, n := range p.rows {
		if n > 0 && !at.Has(telemetry.Lane(lane), p.index) {
			return true
		}
	}
	return false
}

func (p *Block) allMessages() uint64 {
	return uint64(p.messages[telemetry.LaneLive]) + uint64(p.messages[telemetry.LaneLate])
}

// Decision is a range (From, To] that every replica writes to its own store.
type Decision struct {
	From, To  uint64
	Messages  uint64
	Anomalies []telemetry.Anomaly
	CompareTo uint64 // the leader's last written range ends here ...
	Compare   [16]byte
	Known     RowNumbers // that the store has already: they are not written
	updates   updates
}

// Updates lists the devices that have changed, sorted, as they were at the decision. It may wait for a disk.
func (d *Decision) Updates() ([]telemetry.DeviceUpdate, error) { return d.updates.sorted() }

// pending is the part of the log between what is stored and what is applied.
//
// Invariants:
//
//   - durable <= end of what the live lane has stored without a gap <= its watermark <=
//     index of the last entry applied.
//   - Nothing up to durable waits in either lane.
//   - Blocks are ascending and all above kept, and kept <= durable.
//   - The decided ranges are contiguous and end at the watermarks.
//
// In the embedded store both lanes have the same watermark. In a database each has its own,
// and that of the late lane stays at the end of its last batch while no late rows come.
type pending struct {
	durable    uint64               // the store this replica reads from holds everything up to here
	watermarks telemetry.Watermarks // replicated: decided (embedded) or committed (shared database)
	cold       []*run               // the oldest blocks
	booked     int                  // leading runs of cold with nothing left to move to a file
	blocks     []*Block
	decided    []*Decision
	rows       [telemetry.Lanes]uint64 // of blocks above the lane's watermark
	gapRows    uint64                  // of the live lane in its gap
	newestLate uint64                  // index of the newest block with late rows
	dataBytes  int                     // of blocks with data that is not pinned
	dataMax    int                     // bound of dataBytes; 0: pendingDataBytesMax
	blocksMax  int                     // how many blocks may wait before the oldest are packed; 0: nodeBlocksMax
	pinned     uint64                  // index of the newest block that came with a snapshot
	forgotten  int                     // leading blocks whose data went back to the log
	marks      int                     // in memory
	spilled    int                     // leading blocks whose marks are on disk
	retain     bool                    // blocks stay until trim, not only until they are stored
	kept       uint64                  // every block behind it is in blocks
}

func (p *pending) add(b *Block) {
	p.blocks = append(p.blocks, b)
	p.count(b)
	p.keep(b)
}

func (p *pending) count(b *Block) {
	for lane, n := range b.rows {
		if b.index > p.watermarks.To[lane] {
			p.rows[lane] += uint64(n)
		}
	}
	if p.watermarks.Gap.Holds(b.index) {
		p.gapRows += uint64(b.rows[telemetry.LaneLive])
	}
	if b.rows[telemetry.LaneLate] > 0 {
		p.newestLate = b.index
	}
}

// keep accounts for the data of the newest block and lets the oldest go.
func (p *pending) keep(b *Block) {
	if b.AllRows() == 0 && b.spilled == nil && !(len(b.marks) > 0 && b.marks[len(b.marks)-1].Changes()) {
		b.data, b.marks = nil, nil // nobody will ever look
	}
	if b.marks != nil {
		b.marked = len(b.marks)
	}
	p.marks += len(b.marks)
	if b.pinned {
		p.pinned = b.index
		return
	}
	p.dataBytes += len(b.data)
	most := p.dataMax
	if most == 0 {
		most = pendingDataBytesMax
	}
	for (p.dataBytes > most || p.surplus(p.forgotten)) && p.forgotten < len(p.blocks) {
		if old := p.blocks[p.forgotten]; !old.pinned {
			p.dataBytes -= len(old.data)
			old.data = nil
		}
		p.forgotten++
	}
}

// surplus reports whether more blocks wait than should be in memory, and block i is one of
// the oldest, which leave first.
func (p *pending) surplus(i int) bool {
	most := p.blocksMax
	if most == 0 {
		most = nodeBlocksMax
	}
	return i < len(p.blocks)-most && len(p.blocks)-p.after(p.durable) > most
}

// restoreBlock adds a block of a snapshot; only those above a lane's watermark
// count towards its next flush.
func (p *pending) restoreBlock(b *Block) error {
	if b.index <= max(p.kept, p.newest()) {
		return fmt.Errorf("pending block %d is out of order", b.index)
	}
	p.add(b)
	if len(p.blocks)%runBlocks == 0 {
		p.pack()
	}
	return nil
}

// newest is the index of the newest block, 0 without one.
func (p *pending) newest() uint64 {
	if n := len(p.blocks); n > 0 {
		return p.blocks[n-1].index
	}
	if n := len(p.cold); n > 0 {
		return p.cold[n-1].last
	}
	return 0
}

// last is the index of the newest pending block, or the live watermark.
func (p *pending) last() uint64 {
	return max(p.newest(), p.watermarks.To[telemetry.LaneLive])
}

// after is the position in blocks of the first one with an index above i.
func (p *pending) after(i uint64) int {
	n, _ := slices.BinarySearchFunc(p.blocks, i, func(b *Block, i uint64) int {
		if b.index <= i {
			return -1
		}
		return 1
	})
	return n
}

// decide takes both lanes of a range to the embedded store.
func (p *pending) decide(from, to uint64) error {
	if w := p.watermarks.To[telemetry.LaneLive]; from != w || to <= from || p.watermarks.Gap.Open() {
		return fmt.Errorf("%w: from %d to %d, watermark %d", errFlushStale, from, to, w)
	}
	d := &Decision{From: from, To: to}
	for b := range p.between(from, to).All() {
		d.Messages += b.allMessages()
		for lane, n := range b.rows {
			p.rows[lane] -= uint64(n)
		}
	}
	p.watermarks.To = [telemetry.Lanes]uint64{to, to}
	p.decided = append(p.decided, d)
	return nil
}

// stored drops what the local store holds durably.
func (p *pending) stored(to uint64) {
	for len(p.decided) > 0 && p.decided[0].To <= to {
		p.decided = slices.Delete(p.decided, 0, 1) // or its array would keep the updates of all devices
	}
	p.settled(to)
}

// complete is up to where neither lane has anything to flush.
func (p *pending) complete() uint64 {
	live, late := p.watermarks.Low(), p.watermarks.To[telemetry.LaneLate]
	for b := range p.between(max(p.durable, late), live).All() {
		if b.rows[telemetry.LaneLate] > 0 {
			return b.index - 1
		}
	}
	return live
}

// settled notes what is stored for good. Blocks that came with a snapshot are dropped at once,
// because they are not in the log and would stay in memory.
func (p *pending) settled(to uint64) {
	p.durable = max(p.durable, to)
	if !p.retain {
		p.trim(p.durable)
		return
	}
	p.trim(min(p.pinned, p.durable)) // those of a snapshot come before all others
}

// trim lets go of stored blocks up to an index.
func (p *pending) trim(to uint64) {
	to = min(to, p.durable)
	if to <= p.kept {
		return
	}
	p.kept = to
	n := p.after(to)
	for _, b := range p.blocks[:n] {
		if !b.pinned {
			p.dataBytes -= len(b.data)
		}
		p.marks -= len(b.marks)
	}
	p.shift(n)
	gone := 0
	for gone < len(p.cold) && p.cold[gone].last <= to {
		gone++
	}
	p.cold, p.booked = slices.Delete(p.cold, 0, gone), max(0, p.booked-gone)
}

// head is the part that append writes, as it is now: a decided range does not
// change any more.
func (p *pending) head() pending {
	return pending{durable: p.durable, kept: p.durable, watermarks: p.watermarks, decided: slices.Clone(p.decided)}
}

// append writes everything but the blocks, which the snapshot streams.
func (p *pending) append(b []byte) ([]byte, error) {
	b = wire.AppendUint(b, p.durable)
	for _, w := range p.watermarks.To {
		b = wire.AppendUint(b, w)
	}
	b = wire.AppendUint(wire.AppendUint(b, p.watermarks.Gap.From), p.watermarks.Gap.To)
	b = wire.AppendUint(b, uint64(len(p.decided)))
	for _, d := range p.decided {
		b = wire.AppendUint(b, d.To)
		b = wire.AppendUint(b, d.Messages)
		list, err := d.Updates()
		if err != nil {
			return nil, err
		}
		b = appendUpdates(b, list)
		b = anomalies.AppendList(b, d.Anomalies)
		b = wire.AppendUint(b, d.CompareTo)
		b = append(b, d.Compare[:]...)
	}
	if p.kept < p.durable {
		b = wire.AppendUint(b, p.kept)
	}
	return b, nil
}

func (p *pending) decode(r *wire.Reader) error {
	*p = pending{durable: r.Uint(), watermarks: telemetry.Watermarks{
		To: [telemetry.Lanes]uint64{r.Uint(), r.Uint()}, Gap: telemetry.Gap{From: r.Uint(), To: r.Uint()},
	}, retain: p.retain}
	p.kept = p.durable
	from, live, gap := p.durable, p.watermarks.To[telemetry.LaneLive], p.watermarks.Gap
	for range r.Count(21) {
		d := &Decision{From: from, To: r.Uint(), Messages: r.Uint(), updates: updates{list: decodeUpdates(r)}, Anomalies: anomalies.ReadList(r), CompareTo: r.Uint()}
		copy(d.Compare[:], r.Bytes(len(d.Compare)))
		if d.To <= from {
			return fmt.Errorf("decided flush ends at %d, the one before it at %d", d.To, from)
		}
		p.decided = append(p.decided, d)
		from = d.To
	}
	if r.Len() > 0 {
		p.kept = min(r.Uint(), p.durable)
	}
	switch {
	case r.Err() != nil:
		return r.Err()
	case len(p.decided) > 0 && from != live:
		return fmt.Errorf("decided flushes end at %d, the watermark is %d", from, live)
	case gap != (telemetry.Gap{}) && (!gap.Open() || gap.To >= live || len(p.decided) > 0):
		return fmt.Errorf("gap from %d to %d, the watermark is %d", gap.From, gap.To, live)
	case p.durable > p.watermarks.Low():
		return fmt.Errorf("stored up to %d, the watermark is %d", p.durable, p.watermarks.Low())
	}
	return nil
}

// append writes one pending block with its data and marks.
func (p *Block) append(b, data []byte, marks []readings.Mark) []byte {
	b = wire.AppendUint(b, p.index)
	b = wire.AppendUint(b, p.term)
	for _, n := range p.messages {
		b = wire.AppendUint(b, uint64(n))
	}
	b = wire.AppendString(b, data)
	b = wire.AppendUint(b, uint64(len(marks)))
	return readings.AppendMarks(b, marks)
}

func decodePendingBlock(r *wire.Reader) *Block {
	p := &Block{index: r.Uint(), term: r.Uint(), messages: [telemetry.Lanes]uint32{uint32(r.Uint()), uint32(r.Uint())}, data: slices.Clone(r.Blob())}
	p.marks = readings.ReadMarks(r, r.Count(readings.MarkBytes))
	for _, k := range p.marks {
		if k.Stored() {
			p.rows[k.Lane]++
			p.again = p.again || k.Again()
		}
	}
	return p
}
