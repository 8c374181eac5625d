package store

import (
	"errors"
	"fmt"
	"math"
	"time"
)

// RollupStep is the length of a rollup in microseconds.
const RollupStep = int64(time.Hour / time.Microsecond)

// ErrRolledUp refuses a query that needs readings which a retention rule has replaced by rollups.
var ErrRolledUp = errors.New("only hourly rollups remain; they answer count, min, max, avg, sum, first, last and increase " +
	"if the step, start and end are whole UTC hours: change the query, or start it later")

// RolledUp returns an ErrRolledUp for the hour that contains a time.
func RolledUp(device, sensor string, at int64) error {
	return &RolledUpError{Device: device, Sensor: sensor, Hour: HourOf(at)}
}

// RolledUpError is an ErrRolledUp that names a rollup.
type RolledUpError struct {
	Device, Sensor string
	Hour           int64 // microseconds
}

func (e *RolledUpError) Error() string {
	return fmt.Sprintf("readings of %q of device %s at %s have expired: %v", e.Sensor, e.Device, time.UnixMicro(e.Hour).UTC().Format(time.RFC3339), ErrRolledUp)
}

// Unwrap returns ErrRolledUp.
func (e *RolledUpError) Unwrap() error { return ErrRolledUp }

// HourOf returns the start of the UTC hour that contains a time.
func HourOf(at int64) int64 { return floorTo(at, RollupStep) }

// floorTo rounds down, and saturates at math.MinInt64.
func floorTo(at, step int64) int64 {
	return min(at, max(at, math.MinInt64+step)-(at%step+step)%step)
}

// UsesRollup reports whether the rollup of the hour that contains a time lies within one bucket of the query.
func (a *Aggregate) UsesRollup(at int64) bool {
	hour := HourOf(at)
	return a.StepMicros%RollupStep == 0 && a.From <= hour && hour+RollupStep <= a.To
}

// Keep is how long readings are kept, by their own time.
type Keep time.Duration

// Forever is the Keep of readings that no rule expires.
const Forever Keep = math.MaxInt64

// unit is how much time expires at once. Like store.retention, it is a day unless that would be more than a tenth.
func (k Keep) unit() int64 {
	if time.Duration(k) < 240*time.Hour {
		return RollupStep
	}
	return 24 * RollupStep
}

// Cutoff returns the time before which readings have expired: a whole hour, or math.MinInt64.
func (k Keep) Cutoff(now int64) int64 {
	if k == Forever {
		return math.MinInt64
	}
	return floorTo(now-time.Duration(k).Microseconds(), k.unit())
}

// Due returns when a reading expires, or math.MaxInt64.
func (k Keep) Due(at int64) int64 {
	if k == Forever || at > math.MaxInt64/2 {
		return math.MaxInt64
	}
	return floorTo(at, k.unit()) + k.unit() + time.Duration(k).Microseconds()
}

// Schedule says how long the sensors of a device are kept.
type Schedule struct {
	Sensors map[string]Keep
	Other   Keep // of sensors that are not in the map
}

// Of returns the Keep of a sensor.
func (s *Schedule) Of(sensor string) Keep {
	if k, ok := s.Sensors[sensor]; ok {
		return k
	}
	return s.Other
}

// Expiry is the retention rules at one moment, with groups resolved to devices. Times are in microseconds.
type Expiry struct {
	Now            int64
	ReceivedBefore int64          // readings that were received later stay for now
	Schedules      []Schedule     // at least one
	Devices        map[string]int // indexes of Schedules; all other devices have the first
	Version        uint64         // changes with Schedules and Devices
	// Outline describes the declared sensors. It is nil if there are none.
	Outline func(series string) Outline
}

// OutlineOf returns the outline by which the readings of a series are rolled up.
func (e *Expiry) OutlineOf(series string) Outline {
	if e.Outline == nil {
		return Outline{}
	}
	return e.Outline(series)
}

// Of returns the Keep of a series.
func (e *Expiry) Of(device, sensor string) Keep { return e.Schedules[e.Devices[device]].Of(sensor) }

// Shortest returns the lowest Keep that any device has for a sensor.
func (e *Expiry) Shortest(sensor string) Keep {
	k := Forever
	for i := range e.Schedules {
		k = min(k, e.Schedules[i].Of(sensor))
	}
	return k
}
