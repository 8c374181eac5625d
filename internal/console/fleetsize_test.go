package console

import (
	"fmt"
	"math"
	"slices"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

func TestOneDeviceCannotDisplaceTheSensorsOfOthers(t *testing.T) {
	var readings []v1.DeviceReading
	add := func(device, sensor string) {
		readings = append(readings, v1.DeviceReading{DeviceID: device, Reading: v1.Reading{Sensor: sensor}})
	}
	for i := range 2 * sensorsOffered {
		add("a", fmt.Sprint("probe_", i))
	}
	add("b", "temperature")
	add("b", "voltage")
	if got := offeredSensors(readings); len(got) != sensorsOffered || !slices.Contains(got, "voltage") {
		t.Errorf("got %v, want %d sensors including voltage", got, sensorsOffered)
	}
}

func TestLabelsOfAModelSortAlphabetically(t *testing.T) {
	for descending, want := range map[bool][]string{false: {"ok", "okay", "worn", ""}, true: {"worn", "okay", "ok", ""}} {
		var found latest[string]
		for i, label := range []string{"okay", "", "worn", "ok"} {
			d := modelledDevice{ID: fmt.Sprint("d", i), Labels: []string{label}, Values: []v1.Float{v1.Float(math.NaN())}}
			found.add(d.sortKey(0, descending), label)
		}
		if got, _ := found.page(); !slices.Equal(got, want) {
			t.Errorf("descending %v: got %q, want %q", descending, got, want)
		}
	}
}
