package interpret

const (
	// resetGrace is how long after its declared time a counter may still count for the previous day, as with a slow clock.
	resetGrace = hour
	// wholeDay is the silence after which any value belongs to a new day. It is longer than a night.
	wholeDay = 20 * hour
)

// addDaily follows a counter that resets once a day, and never falls otherwise. A meter may keep the previous total for
// hours, as an inverter does until dawn, so a reset stays due until the value changes.
func (c *Counter) addDaily(time int64, value float64) {
	if c.nextReset == 0 {
		_, c.nextReset = c.declared.ResetsAround(c.time)
	}
	if time >= c.nextReset {
		c.Finish()
		c.dueReset, c.nextReset = c.declared.ResetsAround(time)
	}
	due := c.dueReset
	switch {
	case due == 0:
	case value < c.level, time-c.time >= wholeDay, value > c.level && c.time < due && time > due+resetGrace:
		c.beforeReset = c.level
		c.level = min(0, value)
		c.dueReset = 0
	case value == c.level, time <= due+resetGrace:
		c.accept(time, value)
		return
	default:
		c.dueReset = 0
	}
	if due == 0 && c.level == 0 && value > 0 && value == c.beforeReset && c.justReset(time) { // the previous total has come back
		value = 0
	}
	c.addLifetime(time, value)
}

func (c *Counter) justReset(time int64) bool {
	last, _ := c.declared.ResetsAround(time)
	return time <= last+resetGrace
}
