package aggregate

import (
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/scan"
)

// expired returns a device whose numbers have become rollups.
func (d *testDevice) expired(outline store.Outline) *testDevice {
	out := &testDevice{}
	for rest := d.readings; len(rest) > 0; {
		var points []store.Point
		for end := store.HourOf(rest[0].time) + hour; len(rest) > 0 && rest[0].time < end; rest = rest[1:] {
			points = append(points, store.Point{Time: rest[0].time, Sensor: "v", Value: rest[0].value})
		}
		summarize := func(p store.Piece) scan.Summary {
			r := p.RollUp(points)
			return scan.Summary{
				Count: r.Count, Min: r.Min, Max: r.Max, Sum: r.Sum, First: r.First, Last: r.Last, FirstTime: r.FirstTime, LastTime: r.LastTime,
				Rollup: true, Detail: &scan.Detail{Timing: r.Timing},
			}
		}
		whole := summarize(store.Piece{Key: "v", End: len(points)})
		whole.Detail = &scan.Detail{}
		for _, p := range outline.Divide(points) {
			whole.Detail.Pieces = append(whole.Detail.Pieces, summarize(p))
		}
		out.rollups = append(out.rollups, whole)
	}
	return out
}

func TestRollupsGiveTheTotalsOfTheirReadings(t *testing.T) {
	r := rand.New(rand.NewPCG(64, 5))
	count := func(modulus float64) func(float64) float64 {
		return func(x float64) float64 { return math.Mod(x+float64(r.IntN(30)), modulus) }
	}
	for _, c := range []struct {
		declaration, agg string
		next             func(float64) float64
	}{
		{`{"sensor":"v","type":"measurement"}`, "integral,twa", func(float64) float64 { return r.Float64() }},
		{`{"sensor":"v","type":"state"}`, "duration:on,share:off", func(float64) float64 { return float64(r.IntN(2)) }},
		{`{"sensor":"v","error_codes":[-127],"interval":"1m"}`, "integral,avg,min,count", func(float64) float64 { return r.Float64() }},
		{`{"sensor":"v","type":"state","min":0}`, "duration:2,duration:>0", func(float64) float64 { return float64(r.IntN(4)) }},
		{`{"sensor":"v","type":"resetting_counter","modulus":256,"min":0}`, "increase", count(256)},
		{`{"sensor":"v","type":"lifetime_counter","min":0}`, "increase", count(1e9)},
		{`{"sensor":"v","type":"amount","min":0}`, "increase", count(7)},
	} {
		texts := map[string]string{"s": c.declaration}
		declared := must(sensor.Decode(texts))["s"]
		d, value := &testDevice{}, 0.0
		for at := int64(0); at < 2*day; at += (50 + r.Int64N(20) + r.Int64N(40)/39*r.Int64N(5000)) * second {
			value = c.next(value)
			d.readings = append(d.readings, reading{at, "v", value})
			if declared.Restricts() && r.IntN(20) == 0 {
				d.readings[len(d.readings)-1].value = -127
			}
		}
		q := hours(c.agg, 3, 45, 3)
		q.Declared = []sensor.Declaration{declared}
		want := must(alone(d).query(q))
		got, err := alone(d.expired(sensor.Outlines(texts)("v"))).query(q)
		if err != nil || figures(got.Rows) != figures(want.Rows) || len(got.Warnings) > 0 {
			t.Errorf("%s of %s:\n got %s\nwant %s\n%v %v", c.agg, c.declaration, figures(got.Rows), figures(want.Rows), got.Warnings, err)
		}
	}
}

func TestRollupsShowTheOutagesOfTheirReadings(t *testing.T) {
	for _, value := range []func(int64) float64{
		func(minute int64) float64 { return 2 },
		func(minute int64) float64 { return float64(1 + minute%7) },
		func(minute int64) float64 { return float64(min(1, minute%3)) },
	} {
		d := &testDevice{}
		for minute := range int64(12 * 60) {
			if m := minute % 180; m < 65 || m >= 90 && m < 131 { // the first outage begins just after a full hour
				d.readings = append(d.readings, reading{minute * 60 * second, "v", value(minute)})
			}
		}
		q := hours("integral", 0, 12, 1)
		if want, got := must(alone(d).query(q)), must(alone(d.expired(store.Outline{})).query(q)); figures(got.Rows) != figures(want.Rows) {
			t.Errorf("got  %s\nwant %s", figures(got.Rows), figures(want.Rows))
		}
	}
}

func TestRollupsRefuseTotalsThatTheyLack(t *testing.T) {
	d := &testDevice{}
	for minute := range int64(60) {
		d.readings = append(d.readings, reading{minute * 60 * second, "v", float64(1 + minute%7)})
	}
	short, threshold := hours("integral", 0, 1, 1), hours("duration:>3", 0, 1, 1)
	short.MaxHold = second
	for _, q := range []Query{short, threshold} {
		if page, err := alone(d.expired(store.Outline{})).query(q); !IsRefusal(err) {
			t.Errorf("%s is %s, want a refusal: %v", q.Funcs[0].Name, figures(page.Rows), err)
		}
	}
}

func TestAnOutageOfARegularSensorIsNamed(t *testing.T) {
	q := hours("integral", 0, 12, 12)
	for values, want := range map[string]int{"3 3 3 3 3 - - - - - 3 3": 1, "3 - 4 - - - - - - - 3": 0, "3 3 3 3 0 - - - - - 3 3": 0} {
		if got := must(alone(hourly(values)).query(q)).Assumptions; len(got) != want || want > 0 && !strings.Contains(got[0], "interval") {
			t.Errorf("%s: assumptions are %q, want %d", values, got, want)
		}
	}
}

func TestBucketsBeginAtAnOffset(t *testing.T) {
	for _, c := range []struct{ step, offset, at, start, end string }{
		{"1d", "6h", "2026-03-29T05:59:00+02:00", "2026-03-28T06:00:00+01:00", "2026-03-29T06:00:00+02:00"},
		{"8h", "6h", "2026-10-25T01:00:00+02:00", "2026-10-24T22:00:00+02:00", "2026-10-25T06:00:00+01:00"},
		{"1mo", "12d", "2026-04-12T23:00:00+02:00", "2026-03-13T00:00:00+01:00", "2026-04-13T00:00:00+02:00"},
		{"1h", "15m", "2026-04-12T23:00:00+02:00", "2026-04-12T22:15:00+02:00", "2026-04-12T23:15:00+02:00"},
	} {
		micros := func(text string) int64 { return must(time.Parse(time.RFC3339, text)).UnixMicro() }
		var calendar Calendar
		if err := calendar.UnmarshalText([]byte(c.step + "|Europe/Berlin|" + c.offset)); err != nil {
			t.Fatal(err)
		}
		if start, end := calendar.around(micros(c.at)); start != micros(c.start) || end != micros(c.end) {
			t.Errorf("%+v: the bucket is %s to %s", c, formatTime(start), formatTime(end))
		}
	}
	if must(ParseCalendar("1mo", "")).SetOffset("28d") == nil {
		t.Error("an offset that February lacks is accepted")
	}
}
