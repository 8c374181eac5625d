package alertquery

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/telemetry"
)

// Query selects alerts. Start from [All]; an empty text or list and a nil pointer select everything.
type Query struct {
	IDs []string // sorted

	Device, Sensor, Rule, Group string

	// Scope lists groups, one of which the device must be in now. Only its shard can tell, so a store may ignore it.
	Scope []string `json:",omitempty"`
	// Dated, unless nil, decides instead of Scope for the devices whose membership has dates. The shard sets it.
	Dated func(*telemetry.Anomaly) (dated, visible bool) `json:"-"`

	Kind         telemetry.AlertKind
	Source       string // see telemetry.Anomaly.IsFrom
	SeverityMin  float64
	Attributes   map[string][]string // each attribute must have one of its values
	Open         *bool
	Acknowledged *bool

	OpenedFrom, OpenedTo int64 // microseconds, inclusive and exclusive
	ClosedFrom           int64 // a closed alert must have lasted until this time

	BySeverity bool // most severe first, then newest first
	After      *Position
	Limit      int
}

// All returns the query for the newest alerts.
func All(limit int) Query {
	return Query{OpenedFrom: math.MinInt64, OpenedTo: math.MaxInt64, ClosedFrom: math.MinInt64, Limit: limit}
}

// Position is the place of an alert in the order of a query.
type Position struct {
	Severity float64
	Opened   int64
	ID       string
}

// PositionOf returns the position of an alert.
func PositionOf(a *telemetry.Anomaly) Position { return Position{a.Severity, a.Opened, a.ID} }

func (q *Query) compare(a, b Position) int {
	if q.BySeverity && a.Severity != b.Severity {
		return cmp.Compare(b.Severity, a.Severity)
	}
	return cmp.Or(cmp.Compare(b.Opened, a.Opened), strings.Compare(b.ID, a.ID))
}

// Admits reports whether an alert comes after q.After.
func (q *Query) Admits(a *telemetry.Anomaly) bool {
	return q.After == nil || q.compare(*q.After, PositionOf(a)) < 0
}

// NeedsStore reports whether closed alerts can match.
func (q *Query) NeedsStore() bool { return q.Open == nil || !*q.Open }

// Attribute returns the current value of a device's attribute, or "". It replaces a value that an alert has not recorded.
type Attribute func(device, key string) string

// AnyValue is the Attribute of a device that the caller does not know. It matches, so another party must check the result.
const AnyValue = "\x00"

// matchesFacts checks the fields for which a later version of a closed alert matches whenever an earlier one does.
func (q *Query) matchesFacts(a *telemetry.Anomaly, current Attribute) bool {
	if _, listed := slices.BinarySearch(q.IDs, a.ID); len(q.IDs) > 0 && !listed {
		return false
	}
	return a.Opened >= q.OpenedFrom && a.Opened < q.OpenedTo && (a.Closed == 0 || a.Closed >= q.ClosedFrom) &&
		is(q.Device, a.Device) && is(q.Sensor, a.Sensor) && is(q.Rule, a.Rule) && is(q.Kind, a.Kind) &&
		a.Severity >= q.SeverityMin && a.IsFrom(q.Source) && (q.Open == nil || *q.Open == (a.Closed == 0)) &&
		q.matchesDevice(a, current) && q.inScope(a, current)
}

func (q *Query) inScope(a *telemetry.Anomaly, current Attribute) bool {
	if len(q.Scope) == 0 || current == nil {
		return len(q.Scope) == 0
	}
	if q.Dated != nil {
		if dated, visible := q.Dated(a); dated {
			return visible
		}
	}
	for group := range telemetry.Items(current(a.Device, telemetry.FleetGroup)) {
		if group == AnyValue || slices.Contains(q.Scope, group) {
			return true
		}
	}
	return false
}

// matchesMarks checks the remaining fields. A member of an alert group of an earlier release is found only by its ID.
func (q *Query) matchesMarks(a *telemetry.Anomaly) bool {
	return (a.Wave == "" || len(q.IDs) > 0) && (q.Acknowledged == nil || *q.Acknowledged == (a.AckedBy != ""))
}

func is[T ~string](want, have T) bool { return want == "" || want == have }

func (q *Query) matchesDevice(a *telemetry.Anomaly, current Attribute) bool {
	value := func(key string) string {
		if recorded, ok := a.Attributes.Value(key); ok || current == nil {
			return recorded
		}
		return current(a.Device, key)
	}
	for key, values := range q.Attributes {
		if v := value(key); v != AnyValue && !slices.Contains(values, v) {
			return false
		}
	}
	if q.Group == "" {
		return true
	}
	groups := value(telemetry.FleetGroup)
	return groups == AnyValue || slices.Contains(slices.Collect(telemetry.Items(groups)), q.Group)
}

// Matches reports whether a typed alert is selected, regardless of After and Limit. current may be nil.
func (q *Query) Matches(a *telemetry.Anomaly, current Attribute) bool {
	return q.matchesMarks(a) && q.matchesFacts(a, current)
}
