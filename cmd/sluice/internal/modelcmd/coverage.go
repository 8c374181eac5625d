package modelcmd

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/store"
)

const (
	// silenceShare is the part of a device's rows that a sensor may miss in one piece without a warning.
	silenceShare = 0.1
	// silenceRowsMin spares short periods, in which a slow sensor misses that share between any two readings.
	silenceRowsMin = 20
)

// coverage finds the sensors of a device that begin late or fall silent. Rows need every sensor, and repeat its latest value, so
// neither shows in them.
type coverage struct {
	rows    int   // distinct times
	time    int64 // of the latest
	sensors map[string]*reports
}

// reports are the readings of one sensor. Rows count from 1.
type reports struct {
	firstRow, lastRow int
	first, last       int64 // times
	silence           int   // the most consecutive rows that it has missed
	silentAfter       int64
}

func (c *coverage) add(p *store.Point) {
	if c.rows == 0 {
		c.time, c.sensors = math.MinInt64, map[string]*reports{}
	}
	if p.Time > c.time {
		c.rows, c.time = c.rows+1, p.Time
	}
	r := c.sensors[p.Sensor]
	if r == nil {
		r = &reports{firstRow: c.rows, lastRow: c.rows, first: p.Time}
		c.sensors[p.Sensor] = r
	}
	r.missedUntil(c.rows)
	r.lastRow, r.last = c.rows, p.Time
}

func (r *reports) missedUntil(row int) {
	if missed := row - r.lastRow - 1; missed > r.silence {
		r.silence, r.silentAfter = missed, r.last
	}
}

// problems describes each sensor that misses many rows in one piece. firstRow is the time of the first row that was formed.
func (c *coverage) problems(firstRow int64) (problems []string) {
	long := func(rows int) bool { return rows >= silenceRowsMin && float64(rows) > silenceShare*float64(c.rows) }
	for _, name := range slices.Sorted(maps.Keys(c.sensors)) {
		r := c.sensors[name]
		if long(r.firstRow-1) && firstRow >= r.first {
			problems = append(problems, fmt.Sprintf("sensor %q begins at %s, so the %d earlier rows of %d are skipped", name, formatTime(r.first), r.firstRow-1, c.rows))
		}
		if r.missedUntil(c.rows + 1); long(r.silence) {
			problems = append(problems, fmt.Sprintf("sensor %q is silent after %s, so %d rows of %d repeat its value", name, formatTime(r.silentAfter), r.silence, c.rows))
		}
	}
	return problems
}

func formatTime(micros int64) string { return time.UnixMicro(micros).UTC().Format(time.RFC3339) }
