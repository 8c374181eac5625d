package api_test

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

func TestReadingsOfSeveralDevices(t *testing.T) {
	n := start(t, httpapi.Config{})
	c := pumps(t, n)
	path := "/api/v1/readings?devices=pump-3,nobody,pump-1"
	r := n.get(path + "&sensor=level&format=csv&order=desc&limit=4")
	const want = "device_id,time,sensor,value,score,quality\n" +
		"pump-1,2026-01-23T15:24:46.000002Z,level,10,0,4\npump-1,2026-01-23T15:24:46.000001Z,level,9,0,4\npump-1,2026-01-23T15:24:46.000000Z,level,8,0,4\n" +
		"pump-3,2026-01-23T15:24:46.000002Z,level,30,0,4\n"
	if r.status != 200 || r.body != want || r.header.Get("Sluice-Unknown-Devices") != "nobody" || r.header.Get("Link") == "" {
		t.Errorf("CSV is %d %v\n%s", r.status, r.header, r.body)
	}
	for _, q := range []client.ReadingsQuery{{}, {Where: `id like "pump-*"`}, {Devices: []string{"pump-4", "pump-2", "pump-0", "pump-1", "pump-3", "pump-3"}}, {Desc: true}} {
		for q.Page = 1; q.Page < 32; q.Page++ {
			var got []v1.DeviceReading
			for r, err := range c.DevicesReadings(t.Context(), q) {
				if err != nil {
					t.Fatal(err)
				}
				got = append(got, r)
			}
			sorted := slices.IsSortedFunc(got, func(a, b v1.DeviceReading) int {
				byTime := cmp.Compare(a.Time, b.Time)
				if q.Desc {
					byTime = -byTime
				}
				return cmp.Or(strings.Compare(a.DeviceID, b.DeviceID), byTime)
			})
			if got = slices.Compact(got); len(got) != 30 || !sorted {
				t.Fatalf("%+v: %d readings, in order: %v", q, len(got), sorted)
			}
		}
	}
	list := decode[v1.DeviceBucketList](t, n.get(path+"&step=1m&agg=max&limit=3"))
	if len(list.Buckets) != 3 || list.Buckets[2].DeviceID != "pump-3" || *list.Buckets[1].Max != 10 || fmt.Sprint(list.Unknown) != "[nobody]" || list.Next == "" {
		t.Errorf("buckets are %+v", list)
	}
	if r := n.get(path + "&step=1m&agg=max&format=csv"); !strings.HasPrefix(r.body, "device_id,time,sensor,max\npump-1,2026-01-23T15:24:00.000000Z,'=flow,-8\n") {
		t.Errorf("buckets as CSV are %s", r.body)
	}
	for _, query := range []string{"devices=pump-1&step=1m", path[len("/api/v1/readings?"):] + "&step=2m", path[len("/api/v1/readings?"):]} {
		if r := n.get("/api/v1/readings?" + query + "&cursor=" + url.QueryEscape(list.Next)); r.status != 400 {
			t.Errorf("a cursor was taken for %s: %d %s", query, r.status, r.body)
		}
	}
}
