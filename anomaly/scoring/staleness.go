package scoring

import (
	"fmt"
	"math"
	"time"
)

const (
	stalenessMemory = 24 * time.Hour
	stalenessGap    = time.Hour // that one row stands for at most
	stalenessRows   = 200       // before a share is reported
)

// Staleness measures the share of recent time that a detector spends in alert. It weighs rows by the time that they stand for,
// so that one faulty device with many rows does not outvote the others.
type Staleness struct {
	Rows           int
	Total, InAlert float64 // seconds of all devices, fading within about a day of device time
	latest         int64
}

// Add counts a row. previous is the time of the device's row before it, or math.MinInt64.
func (s *Staleness) Add(previous, at int64, inAlert bool) {
	if previous == math.MinInt64 || at <= previous {
		return
	}
	if at > s.latest {
		kept := math.Exp(-float64(min(at-s.latest, stalenessGap.Microseconds())) / float64(stalenessMemory.Microseconds()))
		s.Total, s.InAlert, s.latest = kept*s.Total, kept*s.InAlert, at
	}
	seconds := min(float64(at-previous)/1e6, stalenessGap.Seconds())
	s.Rows++
	if s.Total += seconds; inAlert {
		s.InAlert += seconds
	}
}

// Merge adds the measurement of other devices.
func (s *Staleness) Merge(other Staleness) {
	s.Rows += other.Rows
	s.Total += other.Total
	s.InAlert += other.InAlert
}

// Advice returns "" unless the detector is in alert most of the time.
func (s Staleness) Advice() string {
	if s.Rows < stalenessRows || 2*s.InAlert <= s.Total {
		return ""
	}
	return fmt.Sprintf("in alert %.0f%% of the time: unless the devices are faulty, it needs retraining on a recent healthy period", 100*s.InAlert/s.Total)
}
