package rules

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/shard/query/devicescan"
	"github.com/sluice-iot/sluice/store"
)

func TestBacktestCountsTheAlertsForMissingData(t *testing.T) {
	const midnight, hour = 1_767_225_600 * second, 3600 * second
	hours := map[string][]int64{ // of the readings, by device
		"a-dead-before": {-5},
		"b-gap":         {-1, 1, 2, 8, 9, 11},
		"c-new":         {9, 11},
		"d-dies":        {0, 1},
		"e-never":       nil,
		"f-dead-before": {-50},
	}
	read := func(_ context.Context, q store.Query) (points []store.Point, _ error) {
		for _, h := range hours[q.Device] {
			if at := midnight + h*hour; at >= q.From && at < q.To {
				points = append(points, store.Point{Sensor: "t", Time: at, Value: -20})
			}
		}
		return points, nil
	}
	ids := []string{"a-dead-before", "b-gap", "c-new", "d-dies", "e-never", "f-dead-before"}
	for name, c := range map[string]struct {
		spec  Spec
		waits map[string]int64
		want  []string
	}{
		"without no_data": {},
		"three hours":     {spec: Spec{NoData: 3 * time.Hour}, want: []string{"a 3-", "f 3-", "d 4-", "b 5-8"}},
		"a declared interval": {
			spec: Spec{NoData: time.Minute}, waits: map[string]int64{"t": 9 * hour}, want: []string{"a 9-", "f 9-", "d 10-"},
		},
		"a schedule": {
			spec: Spec{NoData: 3 * time.Hour, Schedule: "03:00-07:00"}, want: []string{"a 6-7", "b 6-7", "d 6-7", "f 6-7"},
		},
	} {
		c.spec.Condition = "t > -15"
		c.spec.Severity = 80
		c.spec.Version = CurrentVersion
		r, err := Compile("r", c.spec)
		if err != nil {
			t.Fatal(err)
		}
		targets := r.TargetsOf(ids)
		for i := range targets {
			targets[i].waits = c.waits
		}
		request := BacktestRequest{From: midnight, To: midnight + 48*hour, Now: midnight + 12*hour, Limit: 100}
		result, err := r.Backtest(t.Context(), devicescan.Source(read), targets, request)
		var got []string
		for _, a := range result.Alerts {
			text := fmt.Sprintf("%.1s %d-", a.Device, (a.Opened-midnight)/hour)
			if a.Closed != nil {
				text += fmt.Sprint((*a.Closed - midnight) / hour)
			}
			got = append(got, text)
		}
		if n := len(c.want); err != nil || !slices.Equal(got, c.want) || result.NoData != n || result.Total != n || result.FiringDevices != n {
			t.Errorf("%s: got %q in %+v, want %q: %v", name, got, result, c.want, err)
		}
	}
}
