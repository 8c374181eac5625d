package ingest

import "time"

const (
	// usualFor is how long the quickest commit time counts as the usual one, at least.
	usualFor = 30 * time.Second
	// congestionMin is the least delay that counts. Flushes should not wait because a light load takes 6 ms instead of 2.
	congestionMin = 30 * time.Millisecond
)

// congestion tells a queue from commits that are always slow, as between distant zones.
type congestion struct {
	least [2]time.Duration // the quickest commit time in the present and the previous period; 0 is none
	since time.Time        // the beginning of the present period
}

// observe takes the mean commit time of a step, and reports whether it is unusually long.
func (c *congestion) observe(now time.Time, took time.Duration) bool {
	if now.Sub(c.since) >= usualFor {
		c.least = [2]time.Duration{took, c.least[0]}
		c.since = now
	}
	c.least[0] = min(c.least[0], took)
	usual := c.least[0]
	if c.least[1] > 0 {
		usual = min(usual, c.least[1])
	}
	return took > usual+max(usual/2, congestionMin)
}
