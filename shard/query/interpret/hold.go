package interpret

import (
	"math"

	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/telemetry"
)

// Effect is what a reading does to the value in force.
type Effect byte

// The effects.
const (
	Sets  Effect = iota // it is the new value
	Ends                // the value is unknown until the next valid reading
	Keeps               // it says nothing about the value
)

// EffectOf judges a reading. key is nil for a number that its source has called good.
func EffectOf(d *sensor.Declaration, key *telemetry.Key, value float64) Effect {
	switch {
	case key == nil && d.Allows(value), key != nil && key.Status == telemetry.StatusGood:
		return Sets
	case key != nil && key.IsAbsent() && !key.IsEnded() && d.IgnoreNull:
		return Keeps
	}
	return Ends
}

// HeldUntil returns the time at which a reading goes stale unless another follows, or math.MaxInt64.
func HeldUntil(d *sensor.Declaration, time int64) int64 {
	if hold := d.MaxHold(); hold > 0 {
		return time + hold
	}
	return math.MaxInt64
}

// Condition says why the latest value of a series is not in force. The values are part of the HTTP API.
type Condition string

// The conditions.
const (
	Current Condition = ""
	Invalid Condition = "invalid" // outside the declared range
	Absent  Condition = "absent"  // null or an error code has followed it
	Overdue Condition = "overdue" // older than three declared intervals
)

// Latest is the latest good reading of a series.
type Latest struct {
	Time   int64
	Value  float64
	IsText bool
	Ended  bool // null or an error code has followed it
}

// ConditionOf judges a latest value at a time.
func ConditionOf(d *sensor.Declaration, latest Latest, now int64) Condition {
	switch {
	case !latest.IsText && !d.Allows(latest.Value):
		return Invalid
	case latest.Ended:
		return Absent
	case d.Overdue(now - latest.Time):
		return Overdue
	}
	return Current
}
