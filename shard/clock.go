package shard

import (
	"context"
	"time"

	"github.com/sluice-iot/sluice/shard/machine"
)

// putClockBack proposes the time when the state believes in a later one, as after a moment with a
// wrong clock. A leader that is not sure of its own leaves it.
func (s *Shard) putClockBack(ctx context.Context, now time.Time) {
	if !s.clock.Sure() || !s.machine.AheadDue(s.clock.Micros(now)) {
		return
	}
	s.logger.Warn("shard timestamps are ahead of the clock, resetting them")
	if _, err := s.Call(ctx, machine.ClockEntry(s.clock.Micros(now))); err != nil {
		s.logger.Debug("cannot reset shard timestamps", "err", err)
	}
}
