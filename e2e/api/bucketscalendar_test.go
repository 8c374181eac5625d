package api_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/store"
)

// TestDaysHave23And25Hours: a reading at the beginning of every hour, over a year.
func TestDaysHave23And25Hours(t *testing.T) {
	n := start(t, httpapi.Config{})
	begin := time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC)
	var points []store.Point
	for h := range 366 * 24 {
		points = append(points, store.Point{Time: begin.Add(time.Duration(h) * time.Hour).UnixMicro(), Sensor: "t", Value: 1})
	}
	n.cluster.Insert("d", points...)
	for query, want := range map[string]string{
		"step=1d&tz=Europe/Berlin&from=2025-03-29T23:00:00Z&limit=1":     "2025-03-29T23:00:00.000000Z,t,23",
		"step=1d&tz=Europe/Berlin&from=2025-10-25T22:00:00Z&limit=1":     "2025-10-25T22:00:00.000000Z,t,25",
		"step=1d&tz=Asia/Kathmandu&from=2025-03-29T18:15:00Z&limit=1":    "2025-03-29T18:15:00.000000Z,t,24",
		"step=6h&tz=Europe/Berlin&from=2025-03-30&limit=1":               "2025-03-29T23:00:00.000000Z,t,5",
		"step=6h&tz=Europe/Berlin&from=2025-10-26&limit=1":               "2025-10-25T22:00:00.000000Z,t,7",
		"step=1h&tz=Asia/Kolkata&from=2025-03-30&limit=1":                "2025-03-29T18:30:00.000000Z,t,1",
		"step=1w&from=2025-03-24T00:00:00Z&limit=1":                      "2025-03-24T00:00:00.000000Z,t,168",
		"step=1w&tz=Europe/Berlin&from=2025-03-26T00:00:00Z&limit=1":     "2025-03-23T23:00:00.000000Z,t,118",
		"step=1mo&tz=Europe/Berlin&from=2025-02-28T23:00:00Z&limit=1":    "2025-02-28T23:00:00.000000Z,t,743",
		"step=1mo&tz=America/New_York&from=2025-11-01T05:00:00Z&limit=1": "2025-11-01T04:00:00.000000Z,t,720",
		"step=3mo&from=2025-05-01T00:00:00Z&limit=1":                     "2025-04-01T00:00:00.000000Z,t,1464",
		"step=1d&from=2025-03-30T00:00:00Z&limit=1":                      "2025-03-30T00:00:00.000000Z,t,24",
	} {
		r := n.get("/api/v1/devices/d/readings?format=csv&agg=count&" + query)
		if r.status != 200 || r.body != "time,sensor,count\n"+want+"\n" {
			t.Errorf("%s gives %d %s, want %s", query, r.status, r.body, want)
		}
	}
	for query, want := range map[string]string{
		"step=1d&tz=Berlin":                "use an IANA name",
		"step=1d&tz=Local":                 "use an IANA name",
		"step=1&tz=Europe/Berlin":          "not a duration",
		"step=5mo":                         "3mo or 12mo",
		"step=2w":                          "use 30s, 1m, 1h or 1d",
		"tz=Europe/Berlin":                 "add step=1d",
		"step=1d&tz=UTC&cursor=AQEAAAAAAA": "invalid cursor",
	} {
		if r := n.get("/api/v1/devices/d/readings?" + query); r.status != 400 || !strings.Contains(r.body, want) {
			t.Errorf("%s gave %d %s, want %q", query, r.status, r.body, want)
		}
	}
}

// TestCalendarBucketsEqualTheirReadings compares buckets with figures made from the readings by
// their local dates, for zones whose clocks do odd things, in pages, for several devices.
func TestCalendarBucketsEqualTheirReadings(t *testing.T) {
	n := start(t, httpapi.Config{})
	c, err := client.New(client.Config{URL: n.url})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	zones := []string{
		"UTC", "Europe/Berlin", "Europe/London", "America/New_York", "Asia/Kolkata", "Asia/Kathmandu", "Australia/Lord_Howe", "Pacific/Chatham", "America/Havana",
		"America/Sao_Paulo", "Pacific/Apia", "Africa/Cairo", "Asia/Gaza", "Asia/Tehran", "America/Caracas", "Africa/Monrovia", "Europe/Amsterdam", "Antarctica/Troll", "Africa/Casablanca",
	}
	run := 0
	rapid.Check(t, func(t *rapid.T) {
		run++
		name := rapid.SampledFrom(zones).Draw(t, "zone")
		zone, err := time.LoadLocation(name)
		if err != nil {
			t.Fatal(err)
		}
		step := rapid.SampledFrom([]string{"1d", "1w", "1mo", "3mo"}).Draw(t, "step")
		// Around a change of the clocks, some of them before 1970.
		_, change := time.Date(rapid.IntRange(1930, 2030).Draw(t, "year"), 2, 1, 0, 0, 0, 0, time.UTC).In(zone).ZoneBounds()
		if change.IsZero() {
			change = time.Date(2020, 3, 1, 0, 0, 0, 0, time.UTC)
		}
		want := map[string]*store.Bucket{}
		var keys []string
		var ids []string
		from, to := change.Add(-50*24*time.Hour), change.Add(50*24*time.Hour)
		for d := range 3 {
			id := fmt.Sprintf("r%d-%d", run, d)
			ids = append(ids, id)
			seen := map[int64]bool{}
			for _, minutes := range rapid.SliceOfN(rapid.IntRange(-5000, 5000), 1, 30).Draw(t, "minutes") {
				at := change.Add(time.Duration(minutes*rapid.SampledFrom([]int{1, 1, 20}).Draw(t, "far")) * time.Minute)
				if seen[at.UnixMicro()] {
					continue
				}
				seen[at.UnixMicro()] = true
				p := store.Point{Time: at.UnixMicro(), Sensor: rapid.SampledFrom([]string{"a", "b"}).Draw(t, "sensor"), Value: float64(rapid.IntRange(-8, 8).Draw(t, "value")) / 4}
				n.cluster.Insert(id, p)
				if at.Before(from) || !at.Before(to) {
					continue
				}
				y, m, day := at.In(zone).Date()
				date := time.Date(y, m, day, 0, 0, 0, 0, time.UTC)
				switch step {
				case "1w":
					for date.Weekday() != time.Monday {
						date = date.AddDate(0, 0, -1)
					}
				case "1mo":
					date = time.Date(y, m, 1, 0, 0, 0, 0, time.UTC)
				case "3mo":
					date = time.Date(y, []time.Month{1, 1, 1, 4, 4, 4, 7, 7, 7, 10, 10, 10}[m-1], 1, 0, 0, 0, 0, time.UTC)
				}
				key := id + date.Format(" 2006-01-02 ") + p.Sensor
				if want[key] == nil {
					want[key] = &store.Bucket{}
					keys = append(keys, key)
				}
				want[key].Add(p.Time, p.Value)
			}
		}
		slices.Sort(keys)
		q := client.ReadingsQuery{Devices: ids, From: from, To: to, Calendar: step, TimeZone: name, Page: rapid.IntRange(1, 9).Draw(t, "page")}
		i := 0
		check := func(device string, b *v1.Bucket) {
			begin := b.Time.Time().In(zone)
			key := device + begin.Format(" 2006-01-02 ") + b.Sensor
			if i >= len(keys) || key != keys[i] {
				t.Fatalf("bucket %d is %s, want one of %v", i, key, keys)
			}
			w := want[keys[i]]
			if *b.Count != w.Count || float64(*b.Avg) != w.Avg() || float64(*b.Min) != w.Min || float64(*b.Max) != w.Max || float64(*b.Last) != w.Last {
				t.Fatalf("%s %s: bucket %s has %d %v %v %v %v, want %+v", name, step, key, *b.Count, *b.Avg, *b.Min, *b.Max, *b.Last, *w)
			}
			if before := begin.Add(-time.Second); before.YearDay() == begin.YearDay() {
				t.Fatalf("%s: the bucket begins at %s, within a day", name, begin)
			}
			i++
		}
		for b, err := range c.DevicesBuckets(n.t.Context(), q) {
			if err != nil {
				t.Fatal(err)
			}
			check(b.DeviceID, &b.Bucket)
		}
		if i != len(keys) {
			t.Fatalf("%d buckets, want %v", i, keys)
		}
		i = 0
		q.Device = ids[0]
		for b, err := range c.Buckets(n.t.Context(), q) {
			if err != nil {
				t.Fatal(err)
			}
			check(ids[0], &b)
		}
	})
}

// TestAClockThatPassesMidnightTwice: in St. John's it went back from 00:01 to 23:01. Each reading
// is in one day all the same, and the days follow on each other.
func TestAClockThatPassesMidnightTwice(t *testing.T) {
	n := start(t, httpapi.Config{})
	change := time.Date(2010, 11, 7, 2, 31, 0, 0, time.UTC)
	for s := -30 * 3600; s < 30*3600; s += 30 {
		n.cluster.Insert("d", store.Point{Time: change.Add(time.Duration(s) * time.Second).UnixMicro(), Sensor: "t"})
	}
	r := n.get("/api/v1/devices/d/readings?format=csv&agg=count&step=1d&tz=America/St_Johns")
	if want := "time,sensor,count\n2010-11-05T02:30:00.000000Z,t,"; r.status != 200 || strings.Count(r.body, "\n") != 5 || !strings.HasPrefix(r.body, want) ||
		!strings.Contains(r.body, "2010-11-06T02:30:00.000000Z,t,3000\n2010-11-07T03:30:00.000000Z,t,") {
		t.Errorf("got %d %s", r.status, r.body)
	}
}
