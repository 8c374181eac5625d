package aggregate

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/store/scan"
)

var (
	lifetime  = sensor.Declaration{Sensor: "v", Type: sensor.LifetimeCounter}
	resetting = sensor.Declaration{Sensor: "v", Type: sensor.ResettingCounter, ErrorCodes: []float64{-1}}
	rolling   = sensor.Declaration{Sensor: "v", Type: sensor.ResettingCounter, Modulus: 256}
	amount    = sensor.Declaration{Sensor: "v", Type: sensor.Amount}
	probe     = sensor.Declaration{Sensor: "*", Max: new(80.0), ErrorCodes: []float64{-127}, Interval: "1h"}
)

func declaring(q Query, list ...sensor.Declaration) Query {
	q.Declared = list
	return q
}

func notes(p Page) string { return strings.Join(append(p.Warnings, p.Assumptions...), "; ") }

func TestDeclarationsAndAssumptions(t *testing.T) {
	for _, c := range []struct {
		declared                sensor.Declaration
		agg, values, want, note string
	}{
		{sensor.Declaration{}, "increase", "0 390 0 397 0 404", "404", "counts as a faulty reading"},
		{resetting, "increase", "0 390 0 397 0 404", "1191", ""},
		{sensor.Declaration{}, "increase", "1234 1834 1235 1236", "1836", "counts as a reset"},
		{sensor.Declaration{}, "increase", "1234 1300 1235 1236", "66", "counts as a step back"},
		{sensor.Declaration{}, "increase", "100 99.9 101 200 199.9", "100", ""},
		{lifetime, "increase", "1234 1834 1835 1235 0 0 1236", "2", ""},
		{lifetime, "increase", "100 101 5 6 7 8 9", "5", "a replaced meter"},
		{lifetime, "increase", "100 101 5 6", "1", "until further readings"},
		{rolling, "increase", "200 250 44", "100", ""},
		{rolling, "increase", "100 120 -116", "40", ""},
		{rolling, "increase", "10 20 5", "15", "not as a rollover"},
		{amount, "increase", "3 3 0 1", "7", ""},
		{probe, "avg,count,min,max", "4 -127 85 6", "5 2 4 6", ""},
		{probe, "twa", "4 -127 - - 8", "7", ""}, // 4 for one hour, and 8 for three intervals
	} {
		page := must(alone(hourly(c.values)).query(declaring(hours(c.agg, 0, 24, 0), c.declared)))
		if got := notes(page); figures(page.Rows) != c.want || !strings.Contains(got, c.note) || (got == "") != (c.note == "") {
			t.Errorf("%s of %s as %q: %s with %q, want %s with %q", c.agg, c.values, c.declared.Type, figures(page.Rows), got, c.want, c.note)
		}
	}
}

func TestGrowthDuringALongErrorIsCounted(t *testing.T) {
	d := hourly("10 " + strings.Repeat("-1 ", 999) + "17")
	page := must(alone(d).query(declaring(hours("increase", 1000, 1001, 0), resetting)))
	if figures(page.Rows) != "7" || notes(page) != "" {
		t.Errorf("got %+v, want 7", page)
	}
}

func TestDeclarationsApplyToRollups(t *testing.T) {
	d := &testDevice{rollups: []scan.Summary{{Rollup: true, Count: 3, First: 5, Min: -127, Max: 9, Last: 9, Sum: -113, FirstTime: 1, LastTime: 9}}}
	if page := must(alone(d).query(declaring(hours("avg", 0, 24, 0), probe))); !strings.Contains(notes(page), "only a rollup remains") {
		t.Errorf("an error code in a rollup is not reported: %+v", page)
	}
	if page := must(alone(d).query(declaring(hours("increase", 0, 24, 0), amount))); figures(page.Rows) != "-113" || notes(page) != "" {
		t.Errorf("the increase of an amount is %+v", page)
	}
}

// meter returns the hourly readings of a type for a random consumption, and that consumption.
func meter(rng *rand.Rand, d sensor.Declaration, length int) (values string, consumed float64) {
	today := 0.0
	for i := range length {
		used := float64(min(i, 1) * rng.IntN(2) * rng.IntN(40))
		if i%24 == 0 {
			used, today = 0, 0
		}
		consumed += used
		today += used
		value := used
		switch faulty := i%9 == 4 && rng.IntN(3) == 0; {
		case d.Type == sensor.LifetimeCounter && faulty:
			value = float64(rng.IntN(2)) * (5000 + consumed + float64(100+rng.IntN(9000)))
		case d.Type == sensor.LifetimeCounter:
			value = 5000 + consumed
		case d.Modulus > 0:
			value = math.Mod(consumed, d.Modulus)
		case d.Type == sensor.ResettingCounter && faulty:
			value = -1
		case d.Type == sensor.ResettingCounter:
			value = today
		}
		values += fmt.Sprint(value, " ")
	}
	return values, consumed
}

func TestDeclaredCountersGiveTheTrueConsumption(t *testing.T) {
	const length = 9 * 24
	rng := rand.New(rand.NewPCG(1, 64))
	for range 100 {
		for _, d := range []sensor.Declaration{lifetime, resetting, rolling, amount} {
			values, want := meter(rng, d, length)
			cluster := alone(hourly(values))
			cut := 1 + rng.Int64N(length-1)
			got := 0.0
			for _, q := range []Query{hours("increase", 0, cut, 24), hours("increase", cut, length, 1)} {
				for _, row := range must(cluster.query(declaring(q, d))).Rows {
					got += row.Values[0]
				}
			}
			if got != want {
				t.Fatalf("%+v, divided at %d: %v, want %v, for %s", d, cut, got, want, values)
			}
			guess := must(cluster.query(hours("increase", 0, length, 0)))
			if math.Abs(guess.Rows[0].Values[0]-want) > negligibleDip*want && notes(guess) == "" {
				t.Fatalf("without a declaration: %v and no warning, want %v, for %s", guess.Rows, want, values)
			}
		}
	}
}

func TestDoubtfulTotalsOfDeclaredCountersAreNamed(t *testing.T) {
	resetting := sensor.Declaration{Sensor: "v", Type: sensor.ResettingCounter, Unit: "kWh"}
	for _, c := range []struct {
		values, total, assumption string
		others                    []sensor.Declaration
	}{
		{values: "215 217 216 218", total: "3", assumption: "step back"},
		{values: "35 36 0 36", total: "37", assumption: "dropout"},
		{values: "1 2", total: "1", assumption: "not converted", others: []sensor.Declaration{{Sensor: "v", Devices: `id = "d"`, Unit: "Wh"}}},
	} {
		q := hours("increase", 0, 12, 12)
		q.Grouped, q.Sensors = true, []string{"v"}
		q.Declared = append(slices.Clone(c.others), resetting)
		page := must(alone(hourly(c.values)).query(q))
		if figures(page.Rows) != c.total || !strings.Contains(strings.Join(page.Assumptions, " "), c.assumption) {
			t.Errorf("%s: got %s with %q, want %s with %q", c.values, figures(page.Rows), page.Assumptions, c.total, c.assumption)
		}
	}
}
