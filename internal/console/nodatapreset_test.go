package console

import (
	"slices"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

func TestProposedNoDataFollowsTheIntervalOfMostDevices(t *testing.T) {
	fleet := func(n int, interval v1.Float) []v1.DeviceHealth {
		return slices.Repeat([]v1.DeviceHealth{{Health: v1.Health{Rate: new(3600 / interval), SilentAfter: 3 * interval}}}, n)
	}
	for want, devices := range map[string][]v1.DeviceHealth{
		"1h":  {{Health: v1.Health{SilentAfter: 90_000}}}, // its rate is unknown
		"5m":  slices.Concat(fleet(1, 86400), fleet(30, 20)),
		"4h":  fleet(5, 3600),
		"4d":  slices.Concat(fleet(10, 86400), fleet(30, 20)),
		"30d": fleet(1, 30*86400),
	} {
		if got := proposeNoData(devices); got != want {
			t.Errorf("got %s for %d devices, want %s", got, len(devices), want)
		}
	}
}
