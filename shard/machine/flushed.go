package machine

import (
	"fmt"
	"slices"

	"github.com/sluice-iot/sluice/telemetry"
)

// flushed takes note that the shared database holds everything of a lane up to an
// index, but for a gap, and returns the messages this adds. What it held before it
// still does, whatever gap the report knows of.
func (p *pending) flushed(lane telemetry.Lane, to uint64, gap telemetry.Gap) (messages uint64, err error) {
	report := telemetry.Watermarks{Gap: gap}
	report.To[lane] = to
	if lane != telemetry.LaneLive {
		report.To[telemetry.LaneLive], report.Gap = p.watermarks.To[telemetry.LaneLive], p.watermarks.Gap
	}
	old := p.watermarks
	now, ok := old.Union(report)
	switch {
	case ok && now == old:
		return 0, nil
	case !ok:
		return 0, fmt.Errorf("%w: flushed up to %d except %d to %d, but stored up to %d except %d to %d: that would leave two gaps",
			errFlushStale, to, gap.From, gap.To, old.To[lane], old.Gap.From, old.Gap.To)
	}
	p.watermarks = now
	ahead, missed := telemetry.Gap{From: old.To[lane], To: now.To[lane]}, telemetry.Gap{}
	p.rows[lane] -= p.rowsIn(lane, ahead)
	if lane == telemetry.LaneLive {
		missed = now.Gap
		p.gapRows = p.rowsIn(lane, missed)
		messages += p.messagesIn(lane, old.Gap, missed)
	}
	messages += p.messagesIn(lane, ahead, missed)
	p.stored(p.complete()) // with what was decided before the cluster went over to a database
	return messages, nil
}

// messagesIn counts the messages of a lane in a range, but for a part of it.
func (p *pending) messagesIn(lane telemetry.Lane, in, without telemetry.Gap) (n uint64) {
	parts := []telemetry.Gap{in}
	if without.Open() {
		parts = []telemetry.Gap{{From: in.From, To: min(in.To, without.From)}, {From: max(in.From, without.To), To: in.To}}
	}
	for _, part := range parts {
		for b := range p.between(part.From, part.To).All() {
			n += uint64(b.messages[lane])
		}
	}
	return n
}

// rowsIn counts the rows of a lane in a range.
func (p *pending) rowsIn(lane telemetry.Lane, in telemetry.Gap) (n uint64) {
	r := p.between(in.From, in.To)
	whole := func(run *run) bool { return run.first > r.from && run.last <= r.to }
	for _, run := range r.runs {
		if whole(run) {
			n += run.rows[lane]
		}
	}
	r.runs = slices.DeleteFunc(slices.Clone(r.runs), whole)
	for b := range r.All() {
		n += uint64(b.rows[lane])
	}
	return n
}
