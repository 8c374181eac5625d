package filter

import (
	"slices"
	"strings"
)

// States are those of a device's life, see package shard/device/lifecycle.
var States = []string{"made", "active", "suspended", "retired"}

// Measure is a number that tells how a device is, see package shard/device/health.
type Measure int

// The measures.
const (
	Rate         Measure = iota // messages an hour
	Battery                     // latest reading
	BatteryTrend                // change a day
	BatteryDays                 // until it reads 0 at this trend
	Signal
	SignalTrend
)

var measureNames = []string{"rate", "battery", "battery_trend", "battery_days", "signal", "signal_trend"}

// String is the name of the field in expressions.
func (m Measure) String() string { return measureNames[m] }

// uses is what an expression looks at.
type uses struct {
	state, anomalies bool
	seen             bool // first_seen or last_seen
	measures         []Measure
	attributes       []string
}

// UsesState reports whether the expression asks for the state of a device's life.
func (e *Expression) UsesState() bool { return e.state }

// UsesAnomalies reports whether it asks for open anomalies.
func (e *Expression) UsesAnomalies() bool { return e.anomalies }

// Measures are those that it asks for, in its order.
func (e *Expression) Measures() []Measure { return slices.Clone(e.measures) }

// checkState refuses a text that no state is equal to: it would select nothing, without a word.
func checkState(t token) error {
	if slices.Contains(States, t.text) {
		return nil
	}
	return &Error{At: t.at + 1, Text: "state must be one of " + strings.Join(States, ", ")}
}
