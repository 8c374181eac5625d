package ingest

import (
	"context"
	"math"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/shard/trace"
	"github.com/sluice-iot/sluice/telemetry"
)

// Intake is a Pipeline as MQTT and HTTP see it: it exists before the node is part of a cluster, and
// refuses what the node has no room for before anything is proposed.
type Intake struct {
	noRoom   func() string
	trace    *trace.Recorder
	refused  atomic.Uint64
	pipeline atomic.Pointer[Pipeline]
}

// NewIntake refuses everything while noRoom says why, and "" otherwise. rec may be nil.
func NewIntake(noRoom func() string, rec *trace.Recorder) *Intake {
	return &Intake{noRoom: noRoom, trace: rec}
}

// ReserveTime implements broker.Config.ReserveTime.
func (i *Intake) ReserveTime(received int64) int64 {
	p := i.pipeline.Load()
	if p == nil {
		return 0
	}
	return p.stamper.Reserve(received)
}

// Open lets publishes through. Until then they have no known outcome.
func (i *Intake) Open(p *Pipeline) { i.pipeline.Store(p) }

// Publish implements broker.Ingest and publish.Ingestor.
func (i *Intake) Publish(p *telemetry.Publish, done func(telemetry.Result)) {
	if reason := i.noRoom(); reason != "" {
		i.refused.Add(1)
		turnAway(i.trace, p, done, telemetry.Result{Refused: 1, Refusal: telemetry.RefusalQuota, Reason: reason})
		return
	}
	if pl := i.pipeline.Load(); pl != nil {
		pl.Publish(p, done)
		return
	}
	turnAway(i.trace, p, done, telemetry.Result{Unknown: 1, Reason: "the node is not part of an initialised cluster yet"})
}

// Refused is the number of messages that were refused here.
func (i *Intake) Refused() uint64 {
	total := i.refused.Load()
	if pl := i.pipeline.Load(); pl != nil {
		total += pl.Refused()
	}
	return total
}

// Behind reports whether this node's publishers have waited long for their commits lately.
func (i *Intake) Behind() bool {
	pl := i.pipeline.Load()
	return pl != nil && pl.pace.behind(time.Now())
}

// Progress is Pipeline.Progress, or the zero time before the pipeline is open.
func (i *Intake) Progress() time.Time {
	if pl := i.pipeline.Load(); pl != nil {
		return pl.Progress()
	}
	return time.Time{}
}

// Drain waits until what was taken has its outcome. The pipeline must be open.
func (i *Intake) Drain(ctx context.Context) error { return i.pipeline.Load().Drain(ctx) }

// Paced is an Intake whose pipeline has a target for commits. Without one nothing is asked and
// counted for each publish.
type Paced struct{ *Intake }

// Allowance implements broker.Pacer.
func (i Paced) Allowance() int64 {
	if pl := i.pipeline.Load(); pl != nil {
		return pl.Allowance()
	}
	return math.MaxInt64 // nothing is kept here
}
