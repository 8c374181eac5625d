package rules

import (
	"math"
	"slices"

	"github.com/sluice-iot/sluice/internal/features/alerts/alertlog"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/telemetry"
)

// unbounded stands for the end of a range without a limit. Terms can still compute with it.
const unbounded = 1e100

// reported is a series that a device has.
type reported struct {
	*seriesName
	value  float64 // the latest one
	isText bool
}

// world is one version of the settings, and one device under it. It is used with the lock of the shard, except for init and add.
type world struct {
	state     State // supplies the inputs that are not readings
	sensors   *sensor.State
	receivers []alertlog.Matcher
	anomalies []*alertlog.Matcher // the receivers that accept some anomalies
	rules     []worldRule
	selectors filter.Index

	dev      uint32
	selected []int // ascending numbers of rules
	series   []reported
	declared []*sensor.Declaration // of series
	lost     []string
	values   []filter.Latest
}

// worldRule is a rule with what does not depend on the device.
type worldRule struct {
	*Rule
	sensorKeys []string
	inputsOf   map[*filter.Test][]int
	receivers  []*alertlog.Matcher // that accept its name and severity
}

func (w *world) init(shard *State, subject func(uint32) filter.Device, declarations map[string]string, receivers []alertlog.Matcher) {
	w.state.deps = shard.deps
	w.state.deps.Device = subject
	w.sensors = sensor.NewState(shard.deps.Devices, shard.deps.Texts, subject)
	w.sensors.Replace(declarations)
	w.receivers = receivers
	for i := range receivers {
		m := &receivers[i]
		if len(m.Rules) == 0 && accepts(m, telemetry.AlertDetector) {
			w.anomalies = append(w.anomalies, m)
		}
	}
}

func accepts(m *alertlog.Matcher, kind telemetry.AlertKind) bool {
	return len(m.Kinds) == 0 || slices.Contains(m.Kinds, string(kind))
}

// add returns the number of the rule.
func (w *world) add(r *Rule) int {
	added := worldRule{Rule: r, inputsOf: map[*filter.Test][]int{}}
	for _, t := range r.condition.Tests {
		added.inputsOf[t] = t.Inputs()
	}
	for i := range r.condition.Inputs {
		if in := &r.inputs[i]; in.series != nil {
			added.sensorKeys = append(added.sensorKeys, in.Key)
		}
	}
	added.sensorKeys = slices.Compact(slices.Sorted(slices.Values(added.sensorKeys)))
	for i := range w.receivers {
		m := &w.receivers[i]
		named := alertlog.Selects(m.Rules, r.Name) && alertlog.Selects(m.Causes, anomalies.RulePrefix+r.Name)
		if named && r.Severity >= m.SeverityMin && accepts(m, telemetry.AlertRule) {
			added.receivers = append(added.receivers, m)
		}
	}
	w.selectors.Add(len(w.rules), r.devices)
	w.rules = append(w.rules, added)
	return len(w.rules) - 1
}

func (w *world) load(dev uint32, series []reported, lost []string) {
	w.dev = dev
	w.series = series
	w.lost = lost
	w.selected = w.selected[:0]
	w.selectors.Match(w.state.deps.Device(dev), func(number int) { w.selected = append(w.selected, number) })
	slices.Sort(w.selected)
	w.selected = slices.Compact(w.selected)
	w.declared = w.declared[:0]
	for i := range series {
		w.declared = append(w.declared, w.sensors.Of(dev, series[i].name))
	}
}

func (w *world) supplies(in *input, i int) bool {
	return in.reads(w.series[i].seriesName) && !slices.Contains(w.lost, w.series[i].name)
}

func (w *world) has(in *input) bool {
	for i := range w.series {
		if w.supplies(in, i) {
			return true
		}
	}
	return false
}

// covers reports whether the condition of a rule can hold for the device.
func (w *world) covers(r *worldRule, now int64) bool {
	return r.condition.Possible(func(t *filter.Test) bool { return w.supplied(r, t) && w.possible(r, t, now) })
}

// hasInputs is covers without regard to declarations.
func (w *world) hasInputs(r *worldRule) bool {
	return r.condition.Possible(func(t *filter.Test) bool { return w.supplied(r, t) })
}

// supplied reports whether the device has the inputs of a test, and passes it if it is a filter.
func (w *world) supplied(r *worldRule, t *filter.Test) bool {
	return !slices.ContainsFunc(r.inputsOf[t], func(i int) bool {
		in := &r.inputs[i]
		switch {
		case in.series != nil:
			return in.Required && !w.has(in)
		case in.Kind == filter.InputAttribute && in.Required:
			_, exists := w.state.deps.Device(w.dev).Attribute(in.Key)
			return !exists
		case in.Kind == filter.InputFilter && in.isStatic() && t.Left == nil:
			w.values = slices.Grow(w.values[:0], len(r.inputs))[:len(r.inputs)]
			w.values[i] = w.state.deviceInput(w.dev, in, 0)
			return !t.Holds(w.values)
		}
		return false
	})
}

// possible reports whether the declarations leave readings for which a test holds.
func (w *world) possible(r *worldRule, t *filter.Test, now int64) bool {
	for _, position := range r.inputsOf[t] {
		in := &r.inputs[position]
		present, usable := false, false
		for i := 0; in.series != nil && i < len(w.series) && !usable; i++ {
			if w.supplies(in, i) {
				present = true
				usable = w.series[i].isText || !w.declared[i].Restricts() || w.valid(r, t, position, i, now)
			}
		}
		if present && !usable {
			return false
		}
	}
	return true
}

// valid reports whether a series with a restricting declaration is in its range, and has values there for which a test holds. It tries
// the ends of the range. A test with further changing inputs is assumed to be possible.
func (w *world) valid(r *worldRule, t *filter.Test, position, series int, now int64) bool {
	d, latest := w.declared[series], w.series[series].value
	if !d.Allows(latest) && !d.IsErrorCode(latest) {
		return false
	}
	if r.inputs[position].Kind != filter.InputSensor || t.Left == nil && !t.Numeric && !t.Converted {
		return true
	}
	w.values = slices.Grow(w.values[:0], len(r.inputs))[:len(r.inputs)]
	for _, other := range r.inputsOf[t] {
		if in := &r.inputs[other]; in.isStatic() {
			w.values[other] = w.state.deviceInput(w.dev, in, now)
		} else if other != position {
			return true
		}
	}
	low, high := -unbounded, unbounded
	if d.Min != nil {
		low = *d.Min
	}
	if d.Max != nil {
		high = *d.Max
	}
	for _, x := range [...]float64{high, low, t.Number, latest, math.Nextafter(high, low), math.Nextafter(low, high)} {
		w.values[position] = filter.Latest{HasNumber: true, Number: x}
		if d.Allows(x) && t.Holds(w.values) {
			return true
		}
	}
	return t.Left != nil && !t.Orders() // the ends say nothing about bits and computed equalities
}

// routes reports whether an alert of a rule for the device would reach a receiver.
func (w *world) routes(r *worldRule) bool {
	return slices.ContainsFunc(r.receivers, func(m *alertlog.Matcher) bool {
		return w.receives(m, func(n *seriesName) bool { return r.reads(n) })
	})
}

func (w *world) routesAnomalies() bool {
	return slices.ContainsFunc(w.anomalies, func(m *alertlog.Matcher) bool {
		return w.receives(m, func(*seriesName) bool { return true })
	})
}

// receives reports whether a matcher accepts the device, and one of the series that can raise the alert.
func (w *world) receives(m *alertlog.Matcher, raises func(*seriesName) bool) bool {
	d := w.state.deps.Device(w.dev)
	if !alertlog.Selects(m.Devices, d.ID()) {
		return false
	}
	for name, patterns := range m.Attributes {
		if value, _ := d.Attribute(name); !alertlog.Selects(patterns, value) {
			return false
		}
	}
	inGroup := len(m.Groups) == 0
	for group := range telemetry.Items(groupsOf(d)) {
		inGroup = inGroup || alertlog.Selects(m.Groups, group)
	}
	return inGroup && (len(m.Sensors) == 0 || slices.ContainsFunc(w.series, func(s reported) bool {
		return raises(s.seriesName) && alertlog.Selects(m.Sensors, s.name)
	}))
}
