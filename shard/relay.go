package shard

import (
	"context"
	"time"

	"github.com/sluice-iot/sluice/shard/device/anomalies"
)

// trimEvery bounds the entries that trimming the outbox costs a shard.
const trimEvery = time.Second

// relayParts offers the parts of alert groups to the shards of those groups.
func (s *Shard) relayParts() {
	var parts []anomalies.Part
	s.machine.Anomalies(func(a *anomalies.State) { parts = a.Parts() })
	if len(parts) > 0 {
		s.parts(parts)
	}
}

// trimOutbox drops the accumulated events of the outbox, unless the alert log is about to take them for a webhook.
func (s *Shard) trimOutbox(ctx context.Context, now time.Time) {
	if s.hasWebhook || now.Sub(s.outboxChecked) < trimEvery {
		return
	}
	s.outboxChecked = now
	var upTo uint64
	var due bool
	s.machine.Anomalies(func(a *anomalies.State) { upTo, due = a.ConfirmDue(0, true) })
	if !due {
		return
	}
	if err := s.request(ctx, anomalies.Confirm(upTo)); err != nil {
		s.logger.Debug("cannot trim the outbox of anomaly events", "err", err)
	}
}
