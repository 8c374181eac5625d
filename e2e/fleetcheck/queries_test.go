package fleetcheck

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	ref "github.com/sluice-iot/sluice/bench/reference"
)

// daily asks about both days of the history.
func daily(sensor string, by func(*ref.Device, ref.Point) string, terms ref.Terms, reduce func([]ref.Term) float64) ref.Question {
	return ref.Question{Sensor: sensor, From: ref.Start, To: ref.End, Step: ref.Day, By: by, Terms: terms, Reduce: reduce}
}

func during(q ref.Question, from, to, step int64) ref.Question {
	q.From, q.To, q.Step = from, to, step
	return q
}

func firstDay(q ref.Question) ref.Question  { return during(q, ref.Start, ref.Start+ref.Day, ref.Day) }
func secondDay(q ref.Question) ref.Question { return during(q, ref.Start+ref.Day, ref.End, ref.Day) }

func queryChecks(f ref.Fleet) []check {
	return slices.Concat(bucketChecks(f), promQLChecks(f), listingChecks(f))
}

// bucketChecks put the cookbook's questions to every device.
func bucketChecks(f ref.Fleet) []check {
	const each = `--where 'id like "*"' --step 1d `
	query := func(name, flags string, q ref.Question) check {
		script := fmt.Sprintf("sluice query --sensor %s --from %d --to %d --limit 0 --format csv %s", q.Sensor, q.From, q.To, flags)
		return check{name: "Query: " + name, script: script, want: table(f, q)}
	}
	limited := daily("running", ref.ByDevice, ref.Held, ref.Sum)
	limited.MaxHold = 4 * ref.Hour
	mean := daily("temperature", ref.BySiteAtReading, ref.Readings, ref.Mean)
	const kolkata = ref.Start + ref.Day - 330*ref.Minute // midnight
	return []check{
		query("readings per device", each+"--agg count", daily("humidity", ref.ByDevice, ref.Readings, ref.Count)),
		query("last value per device", each+"--agg last", daily("power", ref.ByDevice, ref.Readings, ref.Last)),
		query("energy per device", each+"--agg increase", daily("kwh", ref.ByDevice, ref.Increases, ref.Sum)),
		query("energy per device, second day only", each+"--agg increase", secondDay(daily("kwh", ref.ByDevice, ref.Increases, ref.Sum))),
		query("integral per device", each+"--agg integral", daily("power", ref.ByDevice, ref.Held, ref.Integral)),
		query("run time per device, second day only", each+"--agg duration:on", secondDay(daily("running", ref.ByDevice, ref.Held, ref.Sum))),
		query("run time per device, with a hold limit", each+"--agg duration:on --max-hold 4h", limited),
		query("time-weighted average by site", "--by site --step 1d --agg twa", daily("temperature", ref.BySiteAtReading, ref.Held, ref.Mean)),
		query("percentile by model", "--by model --step 1d --agg p95", daily("temperature", ref.ByModel, ref.Readings, ref.Percentile(95))),
		query("local days by site", "--by site --step 1d --tz Europe/Berlin --agg avg", during(mean, ref.Start-ref.Hour, ref.End, ref.Day)),
		query("local hours by site", "--by site --step 1h --tz Asia/Kolkata --agg avg", during(mean, kolkata, kolkata+ref.Day, ref.Hour)),
		query("readings by the site at the time", "--by site --attributes-at reading --step 1d --agg count",
			daily("power", ref.BySiteAtReading, ref.Readings, ref.Count)),
		filledEnergy(f),
	}
}

// filledEnergy fills the outage of a meter, up to its last reading.
func filledEnergy(f ref.Fleet) check {
	full := len(f.Only("sim-00001")[0].History)
	meter := f.Where(func(d *ref.Device) bool { return d.Model == "meter" && !d.Retired && len(d.History) < full })[0]
	s := meter.Series("kwh")
	first, last := s[0], s[len(s)-1]
	return check{
		name:   "Query: filled increases add up",
		script: fmt.Sprintf("sluice query %s --sensor kwh --from %d --to %d --step 1h --agg increase --fill linear --format csv", meter.ID, ref.Start, last.Time+1),
		want: func(out output) error {
			_, values, err := parseTable(out.text, "kwh")
			sum := 0.0
			for _, v := range values {
				sum += v
			}
			if want := last.Value - first.Value; err == nil && !near(sum, want) {
				return fmt.Errorf("the hours add up to %v, want %v", sum, want)
			}
			return err
		},
	}
}

func promQLChecks(f ref.Fleet) []check {
	const midnight = " --at 2026-01-23"
	query := func(name, args string, want expectation) check {
		return check{name: "PromQL: " + name, script: "sluice promql --format csv " + args, want: want}
	}
	perDevice := secondDay(daily("power", ref.ByDevice, ref.Samples, ref.Sum))
	return []check{
		query("value per device", "'sum by (device_id) (power)'"+midnight, table(f, perDevice)),
		query("topk", "'sort_desc(sum by (device_id) (topk(10, power)))'"+midnight, topTen(f, perDevice)),
		query("hourly sum by site", "'sum by (site) (power)' --from 2026-01-22 --to 2026-01-24 --step 1h",
			table(f, during(daily("power", ref.BySite, ref.Samples, ref.Sum), ref.Start, ref.End+1, ref.Hour))),
		query("tagged series", "'count by (fleet) (fuel)'"+midnight, matches(`value \S+,north,%d \S+,south,%[1]d$`, ref.Trucks/2)),
		query("invented names", `'count({__name__=~"probe_.+"})'`+midnight, matches(`,%d$`, ref.InventedNames)),
		query("devices that report now", "'count(battery)'", matches(`,%d$`, len(f.Where(reporting)))),
	}
}

const secondPageByBattery = `url='http://127.0.0.1:8080/api/v1/devices?sort=battery&limit=20'
field() { grep -o "\"$1\":\"[^\"]*" | cut -d '"' -f 4; }
echo DEVICE
curl -fsS "$url&cursor=$(curl -fsS "$url" | field next)" | field id`

func listingChecks(f ref.Fleet) []check {
	return []check{
		{name: "List: all devices", script: "sluice device list --limit 0", want: firstColumn(f)},
		{name: "List: health of retired devices", script: `sluice device health --limit 0 --where 'state = "retired"'`, want: firstColumn(f.Where(retired))},
		{name: "List: latest readings", script: `sluice device latest --limit 0 --where 'id like "*"' --sensor battery`, want: firstColumn(f.Where(reporting))},
		{name: "List: second page by battery", script: secondPageByBattery, want: firstColumn(byBattery(f)[20:40])},
		{name: "Export: one sensor with sites", script: "sluice export --sensor kwh --to 2026-01-24 --attributes site", want: exported(f, "kwh", 0)},
	}
}

func firstColumn(f ref.Fleet) expectation {
	return func(out output) error {
		var got []string
		for _, row := range rows(out.text) {
			got = append(got, row[0])
		}
		return sameList(got, f.IDs())
	}
}

// exported expects the readings of a sensor in order, with the site in the last column.
func exported(f ref.Fleet, sensor string, from int64) expectation {
	return func(out output) error {
		var got, want []string
		for _, row := range rows(out.text) {
			got = append(got, strings.Join(append(row[:min(4, len(row))], row[len(row)-1]), " "))
		}
		for _, d := range f {
			for _, p := range d.Series(sensor).Good(from, ref.End) {
				want = append(want, strings.Join([]string{d.ID, timestamp(p.Time), sensor, strconv.FormatFloat(p.Value, 'f', -1, 64), d.Site}, " "))
			}
		}
		return sameList(got, want)
	}
}
