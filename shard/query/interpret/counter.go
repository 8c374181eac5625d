package interpret

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/shard/device/sensor"
)

const (
	// tolerance is the fraction of a counter's level that separates a dip from a fall, and a restart from a new level.
	tolerance = 0.1
	// spikeFactor times the level is a jump that the next reading must confirm.
	spikeFactor = 2
	// doubtfulMax different values after a fall can still turn out to be a fault.
	doubtfulMax = 4
	// paceFactor times its last pace is how fast a counter may have grown since a restart.
	paceFactor = 3
)

const (
	second = 1_000_000
	hour   = 3600 * second
	day    = 24 * hour
)

// ContextReadings on each side of a period tell a fault of a counter from a restart.
const ContextReadings = 2 * doubtfulMax

// PlateauMax is how many zeros are searched for the level before them: a week at one reading per minute.
const PlateauMax = 10_080

// Counter derives the growth of a meter from its valid readings. docs/guides/query.md and sensors.md state the rules.
// Times are in microseconds.
type Counter struct {
	// Credit receives the growth between two times. It is called late for doubtful readings.
	Credit func(from, to int64, growth float64)
	// Report may be nil.
	Report func(Assumption)

	declared *sensor.Declaration
	kind     sensor.Type // empty unless the declared type counts
	daily    bool        // the declaration has ResetAt

	known    bool
	level    float64    // the high-water mark since the last restart
	time     int64      // of the last reading that is not doubtful
	rise     float64    // the last step up
	riseTime int64      // its duration
	newest   int64      // the time of the latest reading
	dip      Assumption // set while the counter is below its level
	doubtful []plateau
	faults   int // how often doubtful readings were dropped

	// Only for resetting counters:
	beforeReset float64 // the level before the latest reset
	paceBefore  float64 // the growth per microsecond before it; 0 once the counter has risen again
	fallen      bool    // the counter has not risen since that reset
	nextReset   int64   // the next declared time of a reset; 0 if it is not known yet
	dueReset    int64   // a declared time whose reset has not been seen; 0 if there is none
}

// Assumption is a step of a counter that has more than one interpretation.
type Assumption struct {
	Time     int64
	From, To float64
	Meaning  string
}

// Describe returns the sentence for a series.
func (a Assumption) Describe(device, series string) string {
	return fmt.Sprintf("device %s: counter %q went from %.10g to %.10g at %s, which counts as %s",
		device, series, a.From, a.To, time.UnixMicro(a.Time).UTC().Format(time.RFC3339), a.Meaning)
}

func (c *Counter) assume(time int64, value float64, meaning string) {
	if c.Report != nil {
		c.Report(Assumption{time, c.level, value, meaning})
	}
}

// plateau is consecutive readings with one value.
type plateau struct {
	first, last int64
	value       float64
}

// Reset forgets all readings, and begins a series with a declaration.
func (c *Counter) Reset(d *sensor.Declaration) {
	*c = Counter{Credit: c.Credit, Report: c.Report, declared: d, doubtful: c.doubtful[:0], newest: math.MinInt64}
	c.kind = kindOf(d)
	c.daily = d.ResetAt != ""
}

func kindOf(d *sensor.Declaration) sensor.Type {
	if d.Type.Counts() {
		return d.Type
	}
	return ""
}

// Inferred reports whether the behavior of the counter is inferred from its readings.
func (c *Counter) Inferred() bool { return c.kind == "" }

// Level returns the highest accepted value since the last restart, and the time of the last accepted reading.
func (c *Counter) Level() (float64, int64) { return c.level, c.time }

// Newest returns the time of the latest reading.
func (c *Counter) Newest() int64 { return c.newest }

// Dip describes the step back that the counter has not made up for. Its Meaning is empty if there is none.
func (c *Counter) Dip() Assumption { return c.dip }

// Undecided reports whether later readings can change the growth so far.
func (c *Counter) Undecided() bool { return len(c.doubtful) > 0 }

// DoubtsZeros reports whether a fall to zero can be a fault.
func (c *Counter) DoubtsZeros() bool { return c.kind == "" || c.neverFalls() }

// neverFalls reports whether a fall is a misreading, apart from a declared daily reset.
func (c *Counter) neverFalls() bool {
	return c.kind == sensor.LifetimeCounter || c.daily
}

// Add takes the next reading.
func (c *Counter) Add(time int64, value float64) {
	c.newest = max(c.newest, time)
	switch {
	case c.kind == sensor.Amount:
		c.Credit(time, time, value)
	case !c.known:
		c.known = true
		c.level, c.time = value, time
	case time < c.time: // a late reading within a rollup
	case c.daily:
		c.addDaily(time, value)
	case c.kind == sensor.ResettingCounter:
		c.addResetting(time, value)
	case c.kind == sensor.LifetimeCounter:
		c.addLifetime(time, value)
	case len(c.doubtful) > 0:
		c.resolve(time, value)
	case isFall(c.level, value), c.level > 0 && value > spikeFactor*c.level:
		c.doubtful = append(c.doubtful, plateau{time, time, value})
	default:
		c.accept(time, value)
	}
}

func isFall(level, value float64) bool {
	return value < level && level-value >= tolerance*math.Abs(level)
}

func (c *Counter) accept(time int64, value float64) {
	c.dip.Meaning = ""
	if value < c.level {
		c.dip = Assumption{time, c.level, value, "a step back and not as the end of a faulty reading"}
	}
	growth := 0.0
	if value > c.level {
		growth, c.level = value-c.level, value
		c.rise, c.riseTime = growth, time-c.time
	}
	c.Credit(c.time, time, growth)
	c.time = time
}

// resolve handles a reading that follows doubtful ones.
func (c *Counter) resolve(time int64, value float64) {
	switch last := &c.doubtful[len(c.doubtful)-1]; {
	case value == last.value:
		last.last = time
	case c.returns(value) && !c.climbs(time, value):
		c.assume(c.doubtful[0].first, c.doubtful[0].value, "a faulty reading and not as a reset or as consumption")
		c.time = last.last // the fault is no gap to be filled: a range that ends within it cannot know the growth
		c.doubtful = c.doubtful[:0]
		c.faults++
		c.Add(time, value)
	case last.value < c.level && isFall(c.level, value) && len(c.doubtful) < doubtfulMax:
		c.doubtful = append(c.doubtful, plateau{time, time, value})
	default:
		c.confirm()
		c.Add(time, value)
	}
}

// returns reports whether a value jumps back to the level. A counter that climbs back has restarted.
func (c *Counter) returns(value float64) bool {
	first, last := c.doubtful[0].value, c.doubtful[len(c.doubtful)-1].value
	if first > c.level {
		return math.Abs(value-c.level) < tolerance*c.level
	}
	depth := c.level - first
	return !isFall(c.level, value) && last-first <= tolerance*depth && value-last > depth/2
}

// climbs reports whether a counter that has grown since its fall can have reached a value by counting, as during a long gap.
func (c *Counter) climbs(time int64, value float64) bool {
	first, last := c.doubtful[0], c.doubtful[len(c.doubtful)-1]
	pace := (last.value - first.value) / float64(max(second, last.last-first.first))
	return pace > 0 && value-last.value <= paceFactor*pace*float64(time-last.last)
}

// confirm accepts the first doubtful value, and judges the others again.
func (c *Counter) confirm() {
	first, rest := c.doubtful[0], slices.Clone(c.doubtful[1:])
	c.doubtful = c.doubtful[:0]
	if first.value < c.level {
		reachable := paceFactor * c.rise * max(1, float64(first.first-c.time)/float64(max(second, c.riseTime)))
		if first.value <= max(tolerance*c.level, reachable) {
			c.assume(first.first, first.value, "a reset and not as a rollover or a faulty reading")
			c.level = min(0, first.value)
		} else {
			c.assume(first.first, first.value, "a replaced meter and not as a reset or a faulty reading")
			c.level = first.value
		}
	}
	c.accept(first.first, first.value)
	c.accept(first.last, first.value)
	for _, p := range rest {
		c.Add(p.first, p.value)
		c.Add(p.last, p.value)
	}
}

// Finish accepts the readings that no later one has refuted.
func (c *Counter) Finish() {
	for len(c.doubtful) > 0 {
		if c.neverFalls() {
			c.judgeLifetime()
		} else {
			c.confirm()
		}
	}
}
