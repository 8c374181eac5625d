package ingest

import (
	"time"

	"github.com/sluice-iot/sluice/internal/lib/feature"
)

// bypassLinger is the Linger of publishes that bypass the common rounds: that of the default latency budget.
const bypassLinger = 2 * time.Millisecond

// commonPeriod returns the period of the rounds that all nodes share, or 0 without them.
func (p *Pipeline) commonPeriod() time.Duration {
	if p.cfg.RoundPeriod == 0 || p.cfg.Level == nil || p.cfg.Level() < feature.Version11 {
		return 0
	}
	return p.cfg.RoundPeriod
}

// alignRound extends a delay to the start of the next common round.
func (p *Pipeline) alignRound(delay time.Duration) time.Duration {
	period := p.commonPeriod()
	if period == 0 {
		return delay
	}
	delay = max(0, delay-period) // only an overloaded node skips rounds
	now := time.Now()
	if p.cfg.RoundClock != nil {
		now = p.cfg.RoundClock()
	}
	phase := time.Duration(now.Add(delay).UnixNano()) % period
	return delay + period - phase
}
