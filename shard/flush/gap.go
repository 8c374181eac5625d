package flush

import (
	"maps"
	"math"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// After an outage of the database the live edge goes first: the live lane leaves
// a gap, and the backlog lane drains it, see DESIGN.md.
const (
	gapAfterDefault = 10 * time.Second
	// gapBatches is how many full batches may wait before a gap is left at once.
	gapBatches = 4
	// A gap is left only if at least 2/gapLeast of a full batch waits. Less than that is
	// in the database within a second or two, for all shards of a node.
	gapLeast = 100
	// gapEdge is the age of the oldest rows that are written first, about. It is a little
	// longer than it takes to notice that the database is back, so that everything since
	// then is included. They are half a full batch at most.
	gapEdge = flushRetryMax + 2*time.Second
	// backlogRowsMax keeps transactions of the backlog lane short, so that live
	// ones do not wait for them.
	backlogRowsMax = 50_000
)

// span is a range of a lane that is to be written.
type span struct {
	from, to uint64
	gapEnd   uint64 // see telemetry.Batch
	live     uint64 // for a part of a gap: the live watermark when this part was chosen
	last     bool   // nothing is pending behind it
}

// rows is the range whose rows are in the batch.
func (s span) rows(lane telemetry.Lane) (from, to uint64) {
	if lane == telemetry.LaneLive && s.gapEnd > 0 {
		return s.gapEnd, s.to
	}
	return s.from, s.to
}

// drained is what the database certainly has after a part of a gap was written: that part, and
// what it had when the part was chosen. What the log knows by now may be wrong for this, because
// another leader may have closed this gap in the meantime and left the next one.
func (s span) drained() telemetry.Watermarks {
	w := telemetry.Watermarks{Gap: telemetry.Gap{From: s.to, To: s.gapEnd}}
	w.To[telemetry.LaneLive] = s.live
	return w
}

// gapEnd decides whether the live lane leaves a gap in what waits, and where that
// ends; 0 for none.
func (f *Flusher) gapEnd(l *lane, p machine.Progress, now time.Time) uint64 {
	full := uint64(f.node.cfg.RowsMax)
	least := max(1, full/gapLeast)
	waiting, age := p.Rows[telemetry.LaneLive], now.Sub(l.caughtUp)
	switch {
	case p.Watermarks.Gap.Open() || waiting < 2*least:
		return 0
	case waiting < gapBatches*full && age < f.node.cfg.GapAfter:
		return 0
	}
	edge := float64(waiting) * gapEdge.Seconds() / max(gapEdge.Seconds(), age.Seconds())
	edge = min(max(edge, float64(least)), float64(full)/2)
	return f.machine.GapEnd(p.Watermarks.To[telemetry.LaneLive], p.Last, edge)
}

// waitingSince is when the oldest row that waits in the live lane was received: a
// new leader does not know when its predecessor last caught up.
func (f *Flusher) waitingSince(now time.Time) time.Time {
	return f.receivedBehind(f.machine.Progress().Watermarks.To[telemetry.LaneLive], telemetry.LaneLive, now)
}

// receivedBehind is when the first rows of a lane behind an index of the log were received; now
// if there are none, or if they cannot be read (a flush will say so).
func (f *Flusher) receivedBehind(index uint64, lane telemetry.Lane, now time.Time) time.Time {
	var oldest *machine.Block
	for p := range f.machine.Blocks(index, math.MaxUint64).All() {
		if p.Rows(lane) > 0 {
			oldest = p
			break
		}
	}
	since := now
	if oldest == nil {
		return since
	}
	var b block.Block
	err := f.machine.Readings(oldest, &b, func(e *block.Entry, _ *block.Reading, k readings.Mark) {
		if at := time.UnixMicro(e.Received); k.Lane == lane && at.Before(since) {
			since = at
		}
	})
	if err != nil {
		return now
	}
	return since
}

// backlogDue is the next part of the gap.
func (f *Flusher) backlogDue(l *lane) (span, bool) {
	at := f.machine.Progress().Watermarks
	gap, live := at.Gap, at.To[telemetry.LaneLive]
	if !gap.Open() || f.Refilling() {
		return span{}, false
	}
	return span{from: gap.From, to: f.machine.Cut(gap.From, gap.To, min(f.node.cfg.RowsMax, backlogRowsMax), l.rows), gapEnd: gap.To, live: live}, true
}

// gapLost is the range of the gap in the database that the log knows to be
// stored: the backlog lane has to write it again.
func gapLost(known, have telemetry.Watermarks) telemetry.Gap {
	lost := have.Gap
	if lost.To == known.Gap.To {
		lost.To = known.Gap.From
	} else {
		lost.To = min(lost.To, known.To[telemetry.LaneLive])
	}
	if !lost.Open() {
		return telemetry.Gap{}
	}
	return lost
}

// gapRepeats finds the devices that may have repeated a reading after a gap. It reads each block once.
type gapRepeats struct {
	flusher *Flusher
	gapEnd  uint64

	mu      sync.Mutex // a cancelled write may still be running
	read    uint64
	devices map[string]bool
}

// repeating returns telemetry.Batch.Repeating for a gap.
func (f *Flusher) repeating(l *lane, gapEnd uint64) func(uint64) (map[string]bool, bool) {
	if l.repeats == nil || l.repeats.gapEnd != gapEnd {
		l.repeats = &gapRepeats{flusher: f, gapEnd: gapEnd, read: gapEnd, devices: map[string]bool{}}
	}
	return l.repeats.upTo
}

func (g *gapRepeats) upTo(index uint64) (map[string]bool, bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	m := g.flusher.machine
	if m.Progress().Applied < index || !m.NamesKnown() || m.ResizedIn(m.Progress().Durable, math.MaxUint64) {
		return nil, false
	}
	if index > g.read {
		blocks := m.Blocks(g.read, index)
		if m.Progress().Durable > g.read || g.flusher.addRepeating(g.devices, blocks.All()) != nil { // stored blocks may be gone
			return nil, false
		}
		g.read = index
	}
	return maps.Clone(g.devices), true
}
