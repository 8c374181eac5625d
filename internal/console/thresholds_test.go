package console

import (
	"slices"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

func TestThresholdsAreThoseOfTheDevice(t *testing.T) {
	d := ruleDevice{
		record: &v1.Device{
			ID: "d1", Attributes: map[string]string{"limit": "8"},
			Health: &v1.Health{Groups: []string{"cold", "north"}, Battery: &v1.Gauge{Sensor: "t"}},
		},
		shadow: func(string) shadowState { return shadowState{Desired: []byte(`{"room":{"max":4}}`)} },
	}
	for _, c := range []struct {
		condition, devices string
		want               []v1.Float
	}{
		{"t < 0 or t > 5 and u > 9", "", []v1.Float{0, 5}},
		{"t > attributes.limit + 1", `group = "north"`, []v1.Float{9}},
		{"t > coalesce(attributes.other, 3)", `id like "d*"`, []v1.Float{3}},
		{"shadow.desired.room.max < t", "", []v1.Float{4}},
		{"battery < 20", "", []v1.Float{20}},
		{"t > 1", `group = "south"`, nil},
		{"t > attributes.other or t > u or t - u > 1 or change(t, 1m) > 2 or t = 3", "", nil},
	} {
		var got []v1.Float
		for _, found := range d.thresholds(&v1.Rule{RuleDefinition: v1.RuleDefinition{Condition: c.condition, Devices: c.devices}}, "t") {
			got = append(got, found.Value)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s on %q: got %v, want %v", c.condition, c.devices, got, c.want)
		}
	}
}
