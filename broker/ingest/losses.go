package ingest

import (
	"cmp"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/telemetry"
)

// warn tells the publisher and the operator of a message that is not stored as it was sent.
func (p *Pipeline) warn(t *publication, m *telemetry.Message) {
	p.cfg.Trace.CheckLoss(m)
	if m.Note == "" && m.Loss == "" {
		t.ignored = cmp.Or(t.ignored, m.Ignored)
		return
	}
	p.metrics.odd.Inc()
	t.result.Note = cmp.Or(t.result.Note, m.Warning())
}

// noteLosses tells publishers what their shard could not store in full. It must precede the outcomes.
func noteLosses(waiters []waiter, losses []readings.Loss) {
	for _, loss := range losses {
		if int(loss.Message) >= len(waiters) { // they were given up
			return
		}
		t := waiters[loss.Message]
		if loss.Misfit != "" {
			t.pipeline.cfg.Trace.CheckLoss(&telemetry.Message{Device: loss.Device, Received: clock.Micros(time.Now()), Loss: loss.Misfit})
		}
		t.mu.Lock()
		if t.result.Note == "" {
			t.result.Note = loss.String()
		}
		t.mu.Unlock()
	}
}
