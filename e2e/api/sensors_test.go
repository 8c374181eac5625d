package api_test

import (
	"context"
	"fmt"
	"iter"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/store"
)

// checkSensorFilter compares the result for two sensors, at several page sizes, with the
// unfiltered result minus the third sensor.
func checkSensorFilter[T any](t *testing.T, q client.ReadingsQuery, read func(context.Context, client.ReadingsQuery) iter.Seq2[T, error]) {
	t.Helper()
	collect := func() (rows []T) {
		for row, err := range read(t.Context(), q) {
			if err != nil {
				t.Fatal(err)
			}
			rows = append(rows, row)
		}
		return rows
	}
	want := slices.DeleteFunc(collect(), func(row T) bool { return reflect.ValueOf(row).FieldByName("Sensor").String() == "=flow" })
	q.Sensor, q.Sensors = "level", []string{"a,b", "level", "absent"}
	for _, q.Page = range []int{1, 2, 3, 100} {
		if got := collect(); len(got) < 2 || !reflect.DeepEqual(got, want) {
			t.Errorf("%+v: got %+v, want %+v", q, got, want)
		}
	}
}

func TestRepeatedSensorSelectsEach(t *testing.T) {
	n := start(t, httpapi.Config{})
	c := pumps(t, n)
	for _, offset := range []int64{-1e11, 1, 2, 1e11} {
		n.cluster.Insert("pump-1", store.Point{Time: 1769181886_000_000 + offset, Sensor: "a,b", Value: 1})
	}
	for _, q := range []client.ReadingsQuery{{Device: "pump-1"}, {Device: "pump-1", Desc: true}} {
		checkSensorFilter(t, q, c.Readings)
		checkSensorFilter(t, q, c.DevicesReadings)
	}
	for _, q := range []client.ReadingsQuery{{Device: "pump-1", Step: time.Minute}, {Device: "pump-1", Calendar: "1d", TimeZone: "Asia/Tokyo"}} {
		checkSensorFilter(t, q, c.Buckets)
		checkSensorFilter(t, q, c.DevicesBuckets)
	}
	checkSensorFilter(t, client.ReadingsQuery{}, func(ctx context.Context, q client.ReadingsQuery) iter.Seq2[v1.DeviceReading, error] {
		return c.Latest(ctx, client.LatestQuery{Sensor: q.Sensor, Sensors: q.Sensors, Page: q.Page})
	})
	path := "/api/v1/devices/pump-1/readings?format=csv&sensor=level&sensor=a,b"
	if r := n.get(path); strings.Count(r.body, `"a,b"`) != 4 || strings.Count(r.body, "level") != 3 || strings.Contains(r.body, "flow") {
		t.Errorf("CSV is\n%s", r.body)
	}
	for i := range 63 {
		path += fmt.Sprint("&sensor=s", i)
	}
	if r := n.get(path); r.status != 400 {
		t.Errorf("65 sensors: got status %d, want 400", r.status)
	}
}
