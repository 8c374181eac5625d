package api_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/store"
)

func TestDerivedBucketsByExample(t *testing.T) {
	n := start(t, httpapi.Config{})
	t0 := time.Date(2026, 1, 23, 15, 0, 0, 0, time.UTC).UnixMicro()
	n.cluster.InsertSeries("meter", "kwh", t0, 1150.0, 1152.5, 0.25, 2.0, 3.0)
	n.cluster.InsertSeries("door", "open", t0, true, false)
	n.cluster.InsertSeries("oven", "heat", t0, 10.0, "a,b", 30.0)
	n.cluster.Insert("tank", store.Point{Time: t0, Sensor: "level", Value: 10}, store.Point{Time: t0 + 4e6, Sensor: "level", Value: 30})
	at := func(second string) string { return "2026-01-23T15:00:0" + second + ".000000Z" }
	for query, want := range map[string]string{
		"meter/readings?step=2s&agg=increase,first,sum":                                      at("0") + ",kwh,2.5,1150,2302.5 " + at("2") + ",kwh,2,0.25,2.25 " + at("4") + ",kwh,1,3,3",
		"meter/readings?step=all&agg=increase,p50,p75&from=" + at("1"):                       at("1") + ",kwh,5.5,2.5,290.375",
		"meter/readings?step=all&agg=count":                                                  "2026-01-23T00:00:00.000000Z,kwh,5",
		"door/readings?step=1d&agg=avg,share:on,duration:off&to=2026-01-23T15:01:40Z":        "2026-01-23T00:00:00.000000Z,open,0.5,0.01,99",
		"oven/readings?step=all&agg=twa,duration:a%252Cb,duration:<20&to=" + at("4"):         "2026-01-23T00:00:00.000000Z,heat,20,1,1",
		"tank/readings?step=1s&agg=avg,count&fill=linear&from=" + at("1") + "&to=" + at("3"): at("1") + ",level,15,0 " + at("2") + ",level,20,0",
		"tank/readings?step=2s&agg=last&fill=previous":                                       at("0") + ",level,10 " + at("2") + ",level,10 " + at("4") + ",level,30",
	} {
		r := n.get("/api/v1/devices/" + query + "&format=csv")
		if got := strings.Join(strings.Fields(r.body)[1:], " "); r.status != 200 || got != want {
			t.Errorf("%s: status %d\n got %s\nwant %s", query, r.status, got, want)
		}
	}
	n.setAttributes("tank", map[string]string{"model": "m1"})
	r := n.get("/api/v1/readings?devices=tank,gone&by=model&step=1s&agg=p50,sum,count&fill=null&from=" + at("1") + "&to=" + at("2"))
	want := `{"buckets":[{"group":{"model":"m1"},"time":"` + at("1") + `","sensor":"level","count":0,"sum":null,"values":{"p50":null}}],"unknown":["gone"]}` + "\n"
	if r.body != want {
		t.Errorf("got %s want %s", r.body, want)
	}
}

func TestStateLastsUntilNow(t *testing.T) {
	n := start(t, httpapi.Config{})
	from := time.Now().Add(-time.Hour).Truncate(time.Second)
	n.cluster.InsertSeries("door", "open", from.Add(-time.Hour).UnixMicro(), true)
	for _, to := range []string{"", "2200-01-01"} {
		list := decode[v1.BucketList](t, n.get("/api/v1/devices/door/readings?step=all&agg=duration:on&from="+from.UTC().Format(time.RFC3339)+"&to="+to))
		if got, _ := list.Buckets[0].Figure("duration:on"); got < 3600 || got > time.Since(from).Seconds() {
			t.Errorf("to=%s: the door was open for %v s of the last hour", to, got)
		}
	}
}

func TestInvalidDerivedBucketsNameTheCause(t *testing.T) {
	n := start(t, httpapi.Config{})
	minutes(n)
	for query, want := range map[string]string{
		"step=1m&agg=avg,p101":                       "(item 2): a percentile is between",
		"step=1m&agg=share:":                         "the state is missing",
		"step=1m&agg=duration:>warm":                 "must be followed by a number",
		"step=1m&fill=NaN":                           "use none, null, previous",
		"step=1m&by=stie":                            "none of the selected devices has a value",
		"step=1m&by=model,,group":                    "item 2 of by",
		"step=1m&agg=twa&max_hold=0s":                "positive duration",
		"step=1m&max_hold=1m":                        "applies only to twa",
		"step=1m&attributes_at=reading":              "applies only to by",
		"step=1m&by=model&attributes_at=then":        "use now or reading",
		"step=1m&top=0":                              "from 1 to 10000",
		"step=1m&top=1&bottom=1":                     "mutually exclusive",
		"step=all&tz=Berlin":                         "not a time zone",
		"step=1m&top=1&cursor=AAAA":                  "cursor",
		"by=model":                                   "by requires a step",
		"step=1ms&fill=0&from=2026-01-01":            "more than 500000 buckets",
		"step=1ms&agg=twa&sensor=flow&to=2026-02-01": "more than 500000 buckets",
	} {
		if r := n.get("/api/v1/readings?" + query); r.status != 400 || !strings.Contains(r.body, want) {
			t.Errorf("%s: status %d, %.300s; want %q", query, r.status, r.body, want)
		}
	}
}

func TestWarningsReachEveryKindOfClient(t *testing.T) {
	n := start(t, httpapi.Config{})
	t0 := minutes(n)
	n.cluster.Insert("odd", store.Point{Time: 1e15, Received: 1e15, Sensor: "flow"}, store.Point{Time: t0, Received: t0, Sensor: "flow"})
	wantProblem(t, n.get("/api/v1/readings?by=sensor&step=1m&fill=0"), 400, "partial=true")
	if r := n.get("/api/v1/readings?by=sensor&step=1m&fill=0&format=csv&partial=true"); !strings.Contains(r.header.Get("Sluice-Warning"), "too long to be filled") {
		t.Errorf("CSV has the status %d and the headers %v, want a warning", r.status, r.header)
	}
	c, err := client.New(client.Config{URL: n.url})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	rows := 0
	for _, err = range c.GroupBuckets(t.Context(), client.ReadingsQuery{By: []string{"sensor"}, Step: time.Minute, Fill: "0", Partial: true}) {
		if err == nil {
			rows++
		}
	}
	if rows != 21 || !errors.As(err, new(*client.WarningsError)) {
		t.Errorf("the client got %d rows and %v, want 21 and a warning", rows, err)
	}
}
