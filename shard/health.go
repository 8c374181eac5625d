package shard

import (
	"context"
	"time"

	"github.com/sluice-iot/sluice/shard/device/health"
)

// healthWatch is what a leader knows of the rules about the health of devices; owned by lead.
type healthWatch struct {
	rules func() *health.Rules // nil before they are known
	watch health.Watch
	term  uint64
}

// watchHealth opens and closes the anomalies of the rules.
func (s *Shard) watchHealth(ctx context.Context, now time.Time) {
	h := &s.health
	if h.rules == nil {
		return
	}
	if term := s.readable.Load(); h.term != term { // another leader may have raised something
		h.term, h.watch = term, health.Watch{}
	}
	rules := h.rules()
	if !h.watch.Due(rules, now) {
		return
	}
	if request := s.machine.LookAtHealth(&h.watch, rules, now, s.clock.Micros(now)); request != nil {
		if err := s.request(ctx, request); err != nil { // the next look finds the same
			s.logger.Debug("cannot record health rule findings", "err", err)
		}
	}
}
