package sensor

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/internal/lib/zone"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/telemetry"
)

// Type says how the readings of a sensor add up.
type Type string

// The types. Without one, the behavior of a counter is inferred from its readings.
const (
	Measurement      Type = "measurement"
	Discrete         Type = "state"
	Planned          Type = "planned"
	LifetimeCounter  Type = "lifetime_counter"
	ResettingCounter Type = "resetting_counter"
	Amount           Type = "amount"
)

var types = []Type{"", Measurement, LifetimeCounter, ResettingCounter, Amount, Discrete, Planned}

// Types lists the types that a declaration can have.
func Types() []Type { return slices.Clone(types[1:]) }

// Counts reports whether the type defines an increase.
func (t Type) Counts() bool { return t == LifetimeCounter || t == ResettingCounter || t == Amount }

// IntervalMax bounds Declaration.Interval.
const IntervalMax = 366 * 24 * time.Hour

const (
	unitBytesMax  = 32
	errorCodesMax = 32
	// heldIntervals tolerates one lost message and a late one after it.
	heldIntervals = 3
)

// Declaration describes the sensors with a name or pattern. The zero value declares nothing.
type Declaration struct {
	Sensor     string            `json:"sensor"`
	Devices    string            `json:"devices,omitempty"`
	Type       Type              `json:"type,omitempty"`
	DataType   readings.DataType `json:"data_type,omitempty"`
	Modulus    float64           `json:"modulus,omitempty"`
	ResetAt    string            `json:"reset_at,omitempty"`  // a time of day
	TimeZone   string            `json:"time_zone,omitempty"` // of ResetAt; empty is UTC
	Unit       string            `json:"unit,omitempty"`
	Min        *float64          `json:"min,omitempty"`
	Max        *float64          `json:"max,omitempty"`
	ErrorCodes []float64         `json:"error_codes,omitempty"`
	IgnoreNull bool              `json:"ignore_null,omitempty"`
	MinChange  float64           `json:"min_change,omitempty"`
	Interval   string            `json:"interval,omitempty"`
	// FromMetadata makes each number under the metadata key Sensor a reading.
	FromMetadata bool `json:"from_metadata,omitempty"`

	offsets []zone.Offset // replace the machine's data for TimeZone in a State
}

// Validate names the first invalid field.
func (d *Declaration) Validate() error {
	switch {
	case d.Sensor == "" || len(d.Sensor) > telemetry.NameBytesMax || strings.ContainsFunc(d.Sensor, unicode.IsControl):
		return fmt.Errorf("sensor must be a name or a pattern with *, of 1 to %d bytes without control characters", telemetry.NameBytesMax)
	case !slices.Contains(types, d.Type):
		return fmt.Errorf("type is %.40q: use lifetime_counter, resetting_counter, amount, measurement, state or planned", d.Type)
	case d.DataType != "" && d.DataType != readings.Numbers && d.DataType != readings.Texts:
		return fmt.Errorf("data_type is %.40q: use number or text", d.DataType)
	case len(d.Unit) > unitBytesMax || strings.ContainsFunc(d.Unit, unicode.IsControl):
		return fmt.Errorf("unit must have at most %d bytes, without control characters", unitBytesMax)
	case d.MinChange < 0 || d.MinChange > math.MaxFloat32:
		return errors.New("min_change must be a positive number")
	case d.Modulus < 0 || d.Modulus > 0 && d.Type != ResettingCounter:
		return fmt.Errorf("modulus must be positive, and requires the type %s", ResettingCounter)
	case d.Min != nil && d.Max != nil && *d.Min > *d.Max:
		return errors.New("min is greater than max")
	case len(d.ErrorCodes) > errorCodesMax:
		return fmt.Errorf("error_codes has more than %d values: use min and max", errorCodesMax)
	case d.Interval != "" && d.MaxHold() == 0:
		return fmt.Errorf("interval is %.40q: use a duration from 1ms to 366d", d.Interval)
	case d.FromMetadata && (d.isPattern() || d.Devices != ""):
		return errors.New("from_metadata applies to one name on all devices: remove the pattern and devices")
	}
	if err := d.validateReset(); err != nil || d.Devices == "" {
		return err
	}
	_, err := filter.ParseSelector(d.Devices)
	if syntax, ok := errors.AsType[*filter.Error](err); ok {
		return fmt.Errorf("devices, character %d: %s", syntax.At, syntax.Text)
	}
	return err
}

// Matches reports whether the declaration covers a series, by its name with or without tags.
func (d *Declaration) Matches(series string) bool {
	base, _, tagged := strings.Cut(series, "{")
	if !d.isPattern() {
		return d.Sensor == series || d.Sensor == base
	}
	return filter.Like(d.Sensor, series) || tagged && filter.Like(d.Sensor, base)
}

func (d *Declaration) isPattern() bool { return strings.Contains(d.Sensor, "*") }

// Restricts reports whether some values are invalid.
func (d *Declaration) Restricts() bool { return d.Min != nil || d.Max != nil || len(d.ErrorCodes) > 0 }

// Allows reports whether a value is valid.
func (d *Declaration) Allows(value float64) bool { return d.AllowsAll(value, value) }

// AllowsAll reports whether all values from low to high are valid.
func (d *Declaration) AllowsAll(low, high float64) bool {
	if d.Min != nil && low < *d.Min || d.Max != nil && high > *d.Max {
		return false
	}
	return !d.hasCode(low, high)
}

// AllowsNone reports whether all values from low to high are invalid.
func (d *Declaration) AllowsNone(low, high float64) bool {
	return d.Min != nil && high < *d.Min || d.Max != nil && low > *d.Max || low == high && d.hasCode(low, high)
}

// IsErrorCode reports whether a number stands for the absence of a value.
func (d *Declaration) IsErrorCode(value float64) bool { return d.hasCode(value, value) }

func (d *Declaration) hasCode(low, high float64) bool {
	for _, code := range d.ErrorCodes {
		narrow := float64(float32(code)) // as a device with 32-bit floats sends it
		if low <= code && code <= high || low <= narrow && narrow <= high {
			return true
		}
	}
	return false
}

// Declared reports whether a setting or a default covers the series.
func (d *Declaration) Declared() bool { return d.Sensor != "" }

// minChange is the smallest deviation that may raise an anomaly. Resets, states and plans jump by design.
func (d *Declaration) minChange() float64 {
	if d.MinChange == 0 && (d.Type == ResettingCounter || d.Type == Discrete || d.Type == Planned) {
		return anomaly.Exempt
	}
	return d.MinChange
}

// MaxHold returns the microseconds for which a reading stays in force, or 0 without a valid interval.
func (d *Declaration) MaxHold() int64 {
	if d.Interval == "" {
		return 0
	}
	interval, err := duration.Parse(d.Interval)
	if err != nil || interval < time.Millisecond || interval > IntervalMax {
		return 0
	}
	return heldIntervals * interval.Microseconds()
}

// Overdue reports whether a reading of an age, in microseconds, is no longer in force.
func (d *Declaration) Overdue(age int64) bool { return d.Interval != "" && age > d.MaxHold() }
