package fleetcheck

import (
	"encoding/json"
	"fmt"
	"math"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
	ref "github.com/sluice-iot/sluice/bench/reference"
)

// cookbookAnswers has a check for each heading. Its script runs after the printed commands, and its expectation applies to
// the output of both.
func cookbookAnswers(f ref.Fleet) map[string]check {
	return map[string]check{
		"Figures per local day":                 {want: matches(`01-22\S* temperature -20 -8 138 .* -20 -20 144 .* -20 -20 6$`)},
		"A month in pandas":                     {script: pandasScript, want: pandasSummary(f)},
		"Average by site":                       {want: table(f, firstDay(daily("temperature", ref.BySiteAtReading, ref.Readings, ref.Mean)))},
		"The ten warmest devices":               {want: topTen(f, firstDay(daily("temperature", ref.ByDevice, ref.Readings, ref.Percentile(100))))},
		"Energy per day, across counter resets": {want: matches(`kwh 35.75 .* kwh 35.75$`)},
		"From kW to kWh":                        {want: matches(`power 36$`)},
		"Energy by site, when meters move":      {want: table(f, daily("kwh", ref.BySiteAtReading, ref.Increases, ref.Sum))},
		"Fill gaps":                             {want: matches(`level 82.875 .* level 81.375 .* level 79.875$`)},
		"Percentiles":                           {want: matches(`temperature -20 -8$`)},
		"Time in a state":                       {want: matches(`open 1800 0.0208`)},
		"Run time without outages":              {want: matches(`running %d$`, 110*ref.Minute+15*ref.Minute)},
		"One meter less another":                {want: matches(` 3.5$`)},
		"Hours until a tank is empty":           {want: matches(`tank-1 level falls to 0 in 42h50m`)},
		"Grafana":                               {want: vectorBySite(f, secondDay(daily("temperature", ref.BySite, ref.Samples, ref.Mean)))},
		"Remove a wrong reading":                {script: "sluice query freezer-3 --step all --agg max,count", want: matches(`temperature -22 287$`)},
		"Keep one sensor for a shorter time":    {script: "sluice retention list", want: matches(`level .*30d`)},

		"Alert when a freezer is above -15 for 10 minutes": {want: freezerAlerts(f)},
		"Notify by mail, Slack or Alertmanager": {
			script: "for r in ops on-call am; do sluice notify test $r; done",
			want:   matches(`250 .*200 OK.*200 OK`),
		},
		"Write to Kafka": {
			script: `curl -s 127.0.0.1:8080/write -d 'pump,device_id=p1 rpm=77'
				kcat -C -q -b kafka:9092 -t readings | grep -m 1 rpm`, // kcat ends when it next writes live readings
			want: matches(`"device_id":"p1".*"value":77,`),
		},
		"Read from Kafka": {
			script: `until sluice query from-kafka 2>/dev/null | grep ' 42 '; do sleep 0.2; done`,
			want:   matches(`flow 42 `),
		},
	}
}

// cookbookChecks runs the commands as they are printed, in the order of the page.
func cookbookChecks(t *testing.T, f ref.Fleet) (checks []check) {
	page, err := os.ReadFile(root + "/docs/guides/cookbook.md")
	must(t, err)
	answers := cookbookAnswers(f)
	for _, section := range strings.Split(string(page), "\n## ")[1:] {
		heading, _, _ := strings.Cut(section, "\n")
		c, ok := answers[heading]
		if !ok {
			t.Fatalf("the cookbook question %q has no entry in cookbookAnswers", heading)
		}
		delete(answers, heading)
		c.name = "Cookbook: " + heading
		c.script = strings.Join(regexp.MustCompile(`(?m)^    .+\n`).FindAllString(section, -1), "") + c.script
		checks = append(checks, c)
	}
	for heading := range answers {
		t.Errorf("the cookbook has no question %q", heading)
	}
	const warnings = "sluice feed create history --from earliest > created 2>&1; grep -c warning created || true"
	return append(checks,
		check{name: "Cookbook: the feed has all history", store: "embedded", script: warnings, want: matches("^0$")},
		check{name: "Cookbook: a database limits the history of the feed", store: "postgres", script: warnings, want: matches("^1$")})
}

func TestEveryCookbookQuestionHasACheck(t *testing.T) { cookbookChecks(t, nil) }

const pandasScript = `"$PYTHON" -c '
import pandas
d = pandas.read_parquet("january.parquet")
hundredths = (d.value * 100).round().astype("int64")
print(len(d), d.time.min(), hundredths.sum(), hundredths[d.site == "paris"].sum())'`

func pandasSummary(f ref.Fleet) expectation {
	return func(out output) error {
		var count, total, paris int64
		for _, d := range f {
			for _, p := range d.Series("").Good(ref.Start, ref.End) {
				hundredths := int64(math.Round(100 * p.Value))
				count++
				total += hundredths
				if d.Site == "paris" {
					paris += hundredths
				}
			}
		}
		return matches(`^%d 2026-01-22 00:00:00\+00:00 %d %d$`, count, total, paris)(out)
	}
}

// vectorBySite expects the response to an instant query of the Prometheus API.
func vectorBySite(f ref.Fleet, q ref.Question) expectation {
	return func(out output) error {
		var body struct {
			Data struct {
				Result []struct {
					Metric struct{ Site string }
					Value  [2]json.Number
				}
			}
		}
		if err := json.Unmarshal([]byte(out.text), &body); err != nil || len(body.Data.Result) == 0 {
			return fmt.Errorf("unexpected response %.500s", out.text)
		}
		got := ref.Answer{}
		for _, series := range body.Data.Result {
			at, _ := series.Value[0].Float64()
			got[ref.Cell{Group: series.Metric.Site, Time: int64(at)}], _ = series.Value[1].Float64()
		}
		return compare(got, f.Answer(q))
	}
}

// freezerAlerts expects the earliest alerts of the first day, and the number of all.
func freezerAlerts(f ref.Fleet) expectation {
	return func(out output) error {
		var got, want []string
		for _, d := range f {
			for _, a := range d.Series("temperature").Alerts(-15, -17, 10*ref.Minute, ref.Start, ref.Start+ref.Day) {
				closed := "open"
				if a.Closed != 0 {
					closed = timestamp(a.Closed)
				}
				want = append(want, fmt.Sprintf("%s %s %s temperature is %v (> -15)", timestamp(a.Opened), d.ID, closed, a.Value))
			}
		}
		slices.Sort(want)
		_, listed, _ := strings.Cut(out.text, "OPENED")
		for _, row := range rows(listed) {
			row[1], row[2] = row[2], row[1]
			got = append(got, strings.Join(row, " "))
		}
		if err := sameList(got, want[:min(len(want), v1.BacktestAlertsMax)]); err != nil {
			return err
		}
		return matches(`alerts: %s, `, grouped(len(want)))(output{text: out.stderr})
	}
}
