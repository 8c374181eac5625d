package interpret

import (
	"cmp"
	"slices"
)

// addResetting counts a fall as a rollover or a reset. A small one is a step back, as when a meter restores its saved total.
func (c *Counter) addResetting(time int64, value float64) {
	switch wrapped := value + c.declared.Modulus - c.level; {
	case value >= c.level:
		if value > c.level {
			c.checkReturn(time, value)
			c.fallen = false
		}
	case wrapped > 0 && wrapped <= c.declared.Modulus/2:
		c.level -= c.declared.Modulus
	case !isFall(c.level, value):
		c.assume(time, value, "a step back and not as a reset")
	default:
		if c.declared.Modulus > 0 {
			c.assume(time, value, "a reset and not as a rollover, which would exceed half of the modulus")
		} else if c.fallen && c.level > 0 {
			c.assume(time, value, "a second reset, so the value before it counts as consumption: declare reset_at if it resets daily")
		}
		c.fallen = true
		c.beforeReset = c.level
		c.paceBefore = c.rise / float64(max(second, c.riseTime))
		c.level = min(0, value)
	}
	c.accept(time, value)
}

// checkReturn names a counter whose first step after a reset leads back to its earlier level, much faster than it had counted.
func (c *Counter) checkReturn(time int64, value float64) {
	reachable := paceFactor * c.paceBefore * float64(time-c.time)
	if c.paceBefore > 0 && !isFall(c.beforeReset, value) && value-c.level > reachable {
		c.assume(time, value, "consumption and not as the end of a dropout, although it had that value before its reset: "+
			"declare reset_at if it resets daily")
	}
	c.paceBefore = 0
}

// addLifetime keeps each value doubtful until doubtfulMax different ones have followed it.
func (c *Counter) addLifetime(time int64, value float64) {
	switch n := len(c.doubtful); {
	case n == 0 && value == c.level:
		c.accept(time, value)
	case n > 0 && value == c.doubtful[n-1].value:
		c.doubtful[n-1].last = time
	default:
		c.doubtful = append(c.doubtful, plateau{time, time, value})
		if n == doubtfulMax {
			c.judgeLifetime()
		}
	}
}

// judgeLifetime accepts or drops the first doubtful value. The counter never falls, so a value is a misreading if it is below
// the level, or if the counter continues between the level and it.
func (c *Counter) judgeLifetime() {
	first, later := c.doubtful[0], c.doubtful[1:]
	valid := !slices.ContainsFunc(later, func(p plateau) bool {
		dropout := p.value == 0 && c.daily // a daily counter often ends its day with zeros
		return c.level <= p.value && p.value < first.value && !dropout
	})
	if first.value < c.level {
		valid = c.replaced()
		if valid {
			c.assume(first.first, first.value, "a replaced meter")
			c.level = first.value
		} else if len(later) == 0 && (!c.daily || c.newest < c.nextReset) {
			c.assume(first.first, first.value, "a misreading until further readings arrive")
		}
	}
	if valid {
		c.accept(first.first, first.value)
		c.accept(first.last, first.value)
	} else {
		c.time = first.last
	}
	c.doubtful = slices.Delete(c.doubtful, 0, 1)
}

// replaced reports whether the doubtful values keep rising below the level.
func (c *Counter) replaced() bool {
	return len(c.doubtful) > doubtfulMax && c.doubtful[doubtfulMax].value < c.level &&
		slices.IsSortedFunc(c.doubtful, func(a, b plateau) int { return cmp.Compare(a.value, b.value) })
}
