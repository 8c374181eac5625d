package flush

import (
	"context"
	"sort"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// completeEvery is the time between two samples. It exceeds the lease of a leader, so a replica that leads at one sample
	// had no successor at the one before.
	completeEvery = 5 * time.Second
	// completeSamplesMax covers the longest batch window.
	completeSamplesMax = 1024
)

// completeness relates the times of a leader to its log. It belongs to the backlog lane, which is idle unless rows are missing anyway.
type completeness struct {
	term    uint64
	samples []logSample
}

// logSample says that every message which was acknowledged before a time is in the entries up to an index.
type logSample struct {
	at   time.Time
	last uint64
}

// advance adds a sample, and returns the latest earlier time up to which everything is stored.
func (c *completeness) advance(next logSample, durable uint64) (until time.Time, ok bool) {
	stored := sort.Search(len(c.samples), func(i int) bool { return c.samples[i].last > durable })
	if ok = stored > 0; ok {
		until = c.samples[stored-1].at
	}
	c.samples = c.samples[stored:]
	c.samples = append(c.samples[:min(len(c.samples), completeSamplesMax-1)], next)
	return until, ok
}

func (f *Flusher) noteComplete(ctx context.Context, l *lane, term uint64, now time.Time) {
	store := f.node.shared
	if store == nil || l.lane != telemetry.LaneBacklog || f.Layout == nil {
		return
	}
	c := &l.complete
	if c.term != term {
		*c = completeness{term: term}
	}
	if n := len(c.samples); n > 0 && now.Sub(c.samples[n-1].at) < completeEvery {
		return
	}
	p := f.machine.Progress()
	until, ok := c.advance(logSample{now, p.Last}, p.Durable)
	if shards, _ := f.Layout(); ok && shards > 0 && !f.node.held() {
		if err := store.NoteComplete(ctx, f.id, shards, until, p.Watermarks); err != nil {
			f.logger.Debug("cannot record up to when the database is complete", "err", err) // the earlier record stays true
		}
	}
}
