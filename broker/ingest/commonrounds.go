package ingest

import "time"

// bypassLinger is the Linger of publishes that bypass the common rounds: that of the default latency budget.
const bypassLinger = 2 * time.Millisecond

// alignRound extends a delay to the start of the next common round.
func (p *Pipeline) alignRound(delay time.Duration) time.Duration {
	period := p.cfg.RoundPeriod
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
