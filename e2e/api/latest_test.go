package api_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/store"
)

// pumps fills pump-0 to pump-4 with two sensors each, of which the latest values are 10 and
// -10 times the number, and returns a client.
func pumps(t *testing.T, n *node) *client.Client {
	for i := range 5 {
		for k := range int64(3) {
			last := float64(i) * float64(8+k)
			n.cluster.Insert(fmt.Sprint("pump-", i),
				store.Point{Time: 1769181886_000_000 + k, Sensor: "level", Value: last}, store.Point{Time: 1769181886_000_000 + k, Sensor: "=flow", Value: -last})
		}
	}
	c, err := client.New(client.Config{URL: n.url})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

func TestLatestReadingsOfManyDevices(t *testing.T) {
	n := start(t, httpapi.Config{})
	c := pumps(t, n)
	list := decode[v1.DeviceReadingList](t, n.get("/api/v1/latest?devices=pump-3,nobody,pump-1,pump-3&sensor=level"))
	if len(list.Readings) != 2 || list.Readings[0].DeviceID != "pump-1" || list.Readings[1].Value != 30 || list.Readings[1].Time != 1769181886_000_002 || !slices.Equal(list.Unknown, []string{"nobody"}) {
		t.Errorf("got %+v", list)
	}
	r := n.get("/api/v1/latest?devices=pump-2,nobody,none&format=csv")
	const want = "device_id,time,sensor,value,score,quality\n" +
		"pump-2,2026-01-23T15:24:46.000002Z,'=flow,-20,0,4\npump-2,2026-01-23T15:24:46.000002Z,level,20,0,4\n"
	if r.status != 200 || r.body != want || r.header.Get("Sluice-Unknown-Devices") != "nobody, none" {
		t.Errorf("CSV is %d %v\n%s", r.status, r.header, r.body)
	}
	for _, ids := range [][]string{nil, {"pump-4", "pump-0", "pump-2", "pump-1", "pump-3", "x", "y"}} {
		for page := 1; page < 8; page++ {
			var got []string
			var unknown *client.UnknownDevicesError
			for r, err := range c.Latest(t.Context(), client.LatestQuery{Devices: ids, Sensor: "level", Page: page}) {
				if err == nil {
					got = append(got, fmt.Sprint(r.DeviceID, r.Value))
				} else if !errors.As(err, &unknown) || !errors.Is(err, v1.ErrNotFound) {
					t.Fatal(err)
				}
			}
			if fmt.Sprint(got) != "[pump-00 pump-110 pump-220 pump-330 pump-440]" || (unknown == nil) != (ids == nil) || unknown != nil && fmt.Sprint(unknown.Devices) != "[x y]" {
				t.Errorf("pages of %d of %v: %v, unknown %v", page, ids, got, unknown)
			}
		}
	}
	if r := n.get("/api/v1/latest?devices=pump-2,nobody,pump-1&sensor=pressure"); r.status != 200 || r.header.Get("Sluice-Devices-Without-Readings") != "pump-1, pump-2" {
		t.Errorf("devices without the sensor: %d %v", r.status, r.header)
	}
	some := decode[v1.DeviceReadingList](t, n.get(`/api/v1/latest?sensor=level&where=id+in+("pump-1","pump-4")`))
	if len(some.Readings) != 2 || some.Readings[1].DeviceID != "pump-4" || some.Unknown != nil {
		t.Errorf("an expression selects %+v", some)
	}
	for query, want := range map[string]string{
		"devices=":                   "invalid device id",
		"devices=a,/b":               "invalid device id",
		"devices=a&where=anomaly":    "mutually exclusive",
		"where=nonsense":             "nonsense",
		"device=a":                   "use devices, where",
		"limit=0":                    "from 1 to",
		"cursor=AQEAAAAAAAA":         "invalid cursor",
		"devices=a" + many(2000, ""): "at most 1000",
	} {
		if r := n.get("/api/v1/latest?" + query); r.status != 400 || !strings.Contains(r.body, want) {
			t.Errorf("%.40s gave %d %.300s, want %q", query, r.status, r.body, want)
		}
	}
}

// many is ,0,1,2 and so on.
func many(n int, prefix string) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprint(&b, ",", prefix, i)
	}
	return b.String()
}

// TestAnyNumberOfDevicesIsAskedFor: more than one question names, and more than a URL carries.
func TestAnyNumberOfDevicesIsAskedFor(t *testing.T) {
	n := start(t, httpapi.Config{})
	c := pumps(t, n)
	ids := append(strings.Split(many(2500, strings.Repeat("x", 20))[1:], ","), "pump-4", "pump-0")
	rows := 0
	var unknown *client.UnknownDevicesError
	for _, err := range c.Latest(t.Context(), client.LatestQuery{Devices: ids}) {
		if err == nil {
			rows++
		} else if !errors.As(err, &unknown) {
			t.Fatal(err)
		}
	}
	if rows != 4 || unknown == nil || len(unknown.Devices) != 2500 {
		t.Errorf("%d rows, unknown %v", rows, unknown)
	}
}
