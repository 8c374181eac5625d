package fleetcheck

import (
	"encoding/json"
	"fmt"
	"net/url"
	"strings"

	ref "github.com/sluice-iot/sluice/bench/reference"
	"github.com/sluice-iot/sluice/internal/dev/simulate"
	"github.com/sluice-iot/sluice/internal/testing/browser"
)

func plotPages(f ref.Fleet) []check {
	const linesMax, history = 30, "&from=2026-01-22&to=2026-01-24"
	low := f.Where(lowBattery)
	panels := map[string]expectation{
		"Temperature by site":          plotsCurrent(f, "temperature", ref.BySite),
		"Humidity by site":             plotsCurrent(f, "humidity", ref.BySite),
		"Lowest batteries":             plotsCurrent(low[:min(len(low), linesMax)], "battery", ref.ByDevice),
		"Temperature of three devices": plotsCurrent(f.Only("sim-00000", "sim-00001", "sim-00002"), "temperature", ref.ByDevice),
	}
	var checks []check
	var titles []string
	for _, p := range simulate.DemoPanels() {
		query := url.Values{"promql": {p.PromQL}, "sensor": p.Sensors, "where": {p.Where}, "period": {p.Period}}
		checks = append(checks, check{name: "panel " + p.Title, path: "/explore/lines?" + query.Encode(), want: panels[p.Title]})
		titles = append(titles, p.Title)
	}
	return append(checks, []check{
		{path: "/dashboards", want: shows("%s", strings.Join(titles, ".*"))},
		{path: "/dashboards/Demo", want: shows("%s", strings.Join(titles, ".*"))},
		{path: "/explore", want: shows(`Sensors battery .*humidity .*kwh .*running .*temperature `)},
		{path: "/explore/lines?promql=" + url.QueryEscape("avg by (site) (humidity)") + history,
			want: plotsHistory(f, daily("humidity", ref.BySite, ref.Samples, ref.Mean))},
		{path: "/explore/panel?type=table&sensor=temperature&devices=sim-00000,flapper", want: shows(`flapper -18 .* sim-00000 `)},
		{path: "/dashboards/Demo?var-site=oslo", want: matches(`<option value="oslo" selected>`)},
		{path: "/explore/download?sensor=humidity" + history, want: exported(f, "humidity", ref.Start)},
	}...)
}

// plotsCurrent expects lines that end with the mean of the live values of each group.
func plotsCurrent(f ref.Fleet, sensor string, by func(*ref.Device, ref.Point) string) expectation {
	return func(out output) error {
		var plot browser.Plot
		if err := json.Unmarshal([]byte(out.text), &plot); err != nil {
			return err
		}
		got, want := ref.Answer{}, ref.Answer{}
		for _, line := range plot.Lines {
			for _, row := range line.Rows {
				got[ref.Cell{Group: strings.TrimPrefix(line.Label, "site=")}] = row[1]
			}
		}
		groups := map[string][]ref.Term{}
		for _, d := range f {
			if value, ok := d.Current(sensor); ok {
				group := by(d, ref.Point{})
				groups[group] = append(groups[group], ref.Term{Value: value, Weight: 1})
			}
		}
		for group, terms := range groups {
			want[ref.Cell{Group: group}] = ref.Mean(terms)
		}
		return compare(got, want)
	}
}

// plotsHistory expects every point of a PromQL plot, at the step that the console chooses.
func plotsHistory(f ref.Fleet, q ref.Question) expectation {
	return func(out output) error {
		var plot browser.Plot
		if err := json.Unmarshal([]byte(out.text), &plot); err != nil {
			return err
		}
		got := ref.Answer{}
		for _, line := range plot.Lines {
			for _, row := range line.Rows {
				got[ref.Cell{Group: strings.TrimPrefix(line.Label, "site="), Time: int64(row[0] / 1000)}] = row[1]
			}
		}
		return compare(got, f.Answer(during(q, q.From, q.To+1, plot.Step/1000)))
	}
}

// plotsSeries expects the data of the plot on a device's page.
func plotsSeries(s ref.Series) expectation {
	return func(out output) error {
		var plot struct{ Rows [][2]float64 }
		if err := json.Unmarshal([]byte(out.text), &plot); err != nil {
			return err
		}
		var got, want []string
		for _, row := range plot.Rows {
			got = append(got, fmt.Sprint(int64(row[0]/1000), row[1]))
		}
		for _, p := range s {
			want = append(want, fmt.Sprint(p.Time, p.Value))
		}
		return sameList(got, want)
	}
}
