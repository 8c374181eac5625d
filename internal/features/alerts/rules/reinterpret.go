package rules

import (
	"encoding/json"
	"errors"
	"reflect"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/shard/device/sensor"
)

// Reinterpretation is a change in the evaluation of rules. A rule that predates one raises its alerts in the new way, but
// withholds its actions on the devices that the change concerns. Saving the rule writes a document without Spec.Predates.
type Reinterpretation string

const (
	// PlannedValues take effect at their time.
	PlannedValues Reinterpretation = "planned_values"
	// FutureReadings are ignored while a device also sends current ones.
	FutureReadings Reinterpretation = "future_readings"
)

var (
	errPlannedValues = errors.New("withheld, because the rule was saved when planned values had no effect: " +
		"review it, and save it again with `sluice rule set`")
	errFutureReadings = errors.New("withheld, because the rule was saved when it evaluated this device's readings from the future: " +
		"review it, and save it again with `sluice rule set`")
)

// Predating returns the document of the rule with those changes in Spec.Predates that can alter its actions.
func (r *Rule) Predating(changes []Reinterpretation, declarations map[string]sensor.Declaration) (string, error) {
	if r.OnOpen == nil && r.OnClear == nil {
		return r.Text, nil
	}
	spec := r.Spec
	for _, change := range changes {
		if !slices.Contains(spec.Predates, change) && (change != PlannedValues || r.followsPlans(declarations)) {
			spec.Predates = append(slices.Clip(spec.Predates), change)
		}
	}
	if len(spec.Predates) == len(r.Predates) {
		return r.Text, nil
	}
	text, err := json.Marshal(&spec)
	return string(text), err
}

// followsPlans reports whether the rule may read a sensor that one of the declarations calls planned.
func (r *Rule) followsPlans(declarations map[string]sensor.Declaration) bool {
	for _, d := range declarations {
		if r.Version != 0 && d.Type == sensor.Planned && (r.ReadsSensor(d.Sensor) || slices.ContainsFunc(r.Sensors(), d.Matches)) {
			return true
		}
	}
	return false
}

// onlyPredates reports whether a rule is an unedited one to which Predating has added changes.
func (r *Rule) onlyPredates(old *Rule) bool {
	if len(r.Predates) <= len(old.Predates) {
		return false
	}
	spec := r.Spec
	spec.Predates = old.Predates
	return reflect.DeepEqual(spec, old.Spec)
}

// reinterpreted returns the reason for withholding the actions of a rule on a device, or nil.
func (s *State) reinterpreted(dev uint32, r *Rule) error {
	if len(r.Predates) == 0 {
		return nil
	}
	d := s.devices.Peek(dev)
	read := func(v plannedValue) bool { return r.reads(v.seriesName) }
	switch {
	case slices.Contains(r.Predates, PlannedValues) && slices.ContainsFunc(d.plan.inForce(), read):
		return errPlannedValues
	case slices.Contains(r.Predates, FutureReadings) && d.planned:
		return errFutureReadings
	}
	return nil
}

// reportIgnored gives an error to the rules that could have acted on an ignored reading from the future. Their actions would
// otherwise cease without an alarm.
func (s *State) reportIgnored(dev uint32, series *seriesName, now int64) {
	for _, r := range s.index.rules {
		if slices.Contains(r.Predates, FutureReadings) && r.reads(series) && s.selects(r.Rule, dev) {
			r.counters.Error = s.id(dev) + ": " + errFutureReadings.Error()
			r.counters.ErrorTime = now
		}
	}
}

// WithheldActions returns the counters of the rules that have withheld an action and have not been saved since, by name.
func (s *State) WithheldActions() map[string]Counters {
	withheld := map[string]Counters{}
	for _, r := range s.index.rules {
		if r.awaitsSaving() {
			withheld[r.Name] = r.counters
		}
	}
	return withheld
}

// awaitsSaving reports whether the latest error of a rule has a cause that persists until the rule is saved. Snapshots
// store only the text of that error.
func (r *installed) awaitsSaving() bool {
	is := func(err error) bool { return strings.HasSuffix(r.counters.Error, err.Error()) }
	switch {
	case is(errPlannedValues), is(errFutureReadings):
		return len(r.Predates) > 0
	case is(errWithheld):
		return r.Version == 0
	case is(errUnconverted):
		return r.Version != ConvertingVersion
	}
	return false
}
