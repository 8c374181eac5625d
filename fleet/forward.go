// Package fleet keeps an import path of release 4e0a2cd working.
//
// Deprecated: use [github.com/sluice-iot/sluice/device/filter].
package fleet

import (
	"time"

	"github.com/sluice-iot/sluice/device/filter"
)

// Error is [filter.Error].
type Error = filter.Error

// Device is [filter.Device] without the lifecycle state and the health measures.
type Device interface {
	ID() string
	Seen() (first, last int64)            // receive times, microseconds
	Attribute(key string) (string, bool)  // false: it has none
	Worst() (severity float64, open bool) // of its open anomalies
}

// Expression selects devices.
type Expression struct{ filter *filter.Expression }

// Parse calls [filter.Parse], and rejects the fields that a [Device] does not have.
func Parse(text string, now time.Time) (*Expression, error) {
	e, err := filter.Parse(text, now)
	if err != nil {
		return nil, err
	}
	if e.UsesState() || len(e.Measures()) > 0 {
		return nil, &Error{At: 1, Text: "state and health fields require package device/filter"}
	}
	return &Expression{e}, nil
}

// Matches reports whether the expression selects d.
func (e *Expression) Matches(d Device) bool { return e.filter.Matches(adapter{d}) }

// adapter adds the methods that Parse has ruled out.
type adapter struct{ Device }

func (adapter) State() string { return "" }

func (adapter) Measure(filter.Measure, int64) (float64, bool) { return 0, false }
