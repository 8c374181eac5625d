package console

import (
	"encoding/json"
	"math"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/telemetry"
)

// threshold is a number with which a rule compares the plotted sensor.
type threshold struct {
	Rule  string   `json:"rule"`
	Value v1.Float `json:"value"`
}

// ruleDevice is a device as rules see it. It implements the part of filter.Device that a rule's selector can use.
type ruleDevice struct {
	filter.Device
	record *v1.Device
	shadow func(name string) shadowState
}

// ID implements filter.Device.
func (d ruleDevice) ID() string { return d.record.ID }

// Attribute implements filter.Device.
func (d ruleDevice) Attribute(key string) (string, bool) {
	if h := d.record.Health; key == telemetry.FleetGroup && h != nil {
		return strings.Join(h.Groups, ","), len(h.Groups) > 0
	}
	value, ok := d.record.Attributes[key]
	return value, ok
}

// readThresholds returns the current thresholds for a sensor of a device, whether or not their rules fire.
func readThresholds(v *visit, device *v1.Device, sensor string) (out []threshold, _ error) {
	if v.who.Scope.HasGroups() { // rules can name other devices
		return nil, nil
	}
	list, err := getWithin[v1.RuleList](v, extraMax, "/api/v1/rules", url.Values{"state": {"false"}})
	var shadows section[shadowState]
	d := ruleDevice{record: device, shadow: func(name string) shadowState {
		shadows.take(shadowOf(v, client.ShadowID{Device: device.ID, Name: name}))
		return shadows.Value
	}}
	for i := range list.Rules {
		out = append(out, d.thresholds(&list.Rules[i], sensor)...)
	}
	if shadows.Problem != "" { // a rule's default would be drawn in place of the shadow's value
		return nil, failure(http.StatusServiceUnavailable, "%s", shadows.Problem)
	}
	return out, err
}

func (d ruleDevice) thresholds(rule *v1.Rule, sensor string) (out []threshold) {
	if rule.Devices != "" {
		if selector, err := filter.ParseSelector(rule.Devices); err != nil || !selector.Matches(d) {
			return nil
		}
	}
	c, err := filter.ParseRuleCondition(rule.Condition)
	if err != nil {
		return nil // a rule of an earlier release in the filter language
	}
	for _, test := range c.Tests {
		if !test.Orders() || d.sensorOf(&c.Inputs[test.Sensor]) != sensor {
			continue
		}
		if limit := d.limit(c, test); !math.IsNaN(limit) {
			out = append(out, threshold{Rule: rule.Name, Value: v1.Float(limit)})
		}
	}
	return out
}

// sensorOf returns the sensor whose readings are the values of an input, or "".
func (d ruleDevice) sensorOf(in *filter.Input) string {
	switch h := d.record.Health; {
	case in.Kind == filter.InputSensor:
		return in.Key
	case in.Kind != filter.InputMeasure || h == nil:
	case in.Measure == filter.Battery && h.Battery != nil:
		return h.Battery.Sensor
	case in.Measure == filter.Signal && h.Signal != nil:
		return h.Signal.Sensor
	}
	return ""
}

// limit returns NaN unless a test compares the sensor itself with a value that is constant for the device.
func (d ruleDevice) limit(c *filter.Condition, test *filter.Test) float64 {
	if test.Left == nil {
		return test.Number
	}
	if !test.Left.IsInput() || !c.Static(test.Right) {
		return math.NaN()
	}
	values := make([]filter.Latest, len(c.Inputs))
	for _, i := range test.Right.Inputs() {
		text, _ := d.Attribute(c.Inputs[i].Key)
		if c.Inputs[i].Kind == filter.InputShadow {
			text = d.shadowValue(c.Inputs[i].Key)
		}
		x, err := strconv.ParseFloat(strings.TrimSpace(text), 64)
		values[i] = filter.Latest{Number: x, HasNumber: err == nil && !math.IsInf(x, 0)}
	}
	return test.Right.Value(values)
}

func (d ruleDevice) shadowValue(key string) string {
	name, path := filter.SplitShadowKey(key)
	state := d.shadow(name)
	value := state.Desired
	if path[0] == "reported" {
		value = state.Reported
	}
	for _, field := range path[1:] {
		var object map[string]json.RawMessage
		if json.Unmarshal(value, &object) != nil {
			return ""
		}
		value = object[field]
	}
	return strings.Trim(string(value), `"`)
}
