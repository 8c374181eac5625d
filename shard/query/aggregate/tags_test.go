package aggregate

import (
	"strings"
	"testing"
)

func TestSeriesWithoutTagsStandsAloneInItsGroup(t *testing.T) {
	const phases = "v{phase=1} v{phase=2}"
	for _, c := range []struct {
		series, sensors, by, agg, want string
		omits                          bool
	}{
		{"v " + phases, "v", "", "increase", "9", true},
		{"v " + phases, "v", "", "sum", "9", true},
		{phases, "v", "", "increase", "8", false},
		{"v " + phases, "v{}", "", "increase", "9", false},
		{"v " + phases, "v", "tags.phase", "increase", "9 4 4", false},
		{"v " + phases, "v " + phases, "", "increase", "9 4 4", false},
	} {
		d := &testDevice{sites: []move{{}}}
		for i := range int64(2) {
			for name := range strings.FieldsSeq(c.series) {
				value := 4 * i
				if name == "v" {
					value = 9 * i
				}
				d.readings = append(d.readings, reading{i * hour, name, float64(value)})
			}
		}
		q := hours(c.agg, 0, 24, 0)
		q.Grouped = true
		q.Sensors = strings.Fields(c.sensors)
		q.By = strings.Fields(c.by)
		page := must(alone(d).query(q))
		got := figures(page.Rows)
		if got != c.want || strings.Contains(notes(page), "leaves out v{phase=1}, v{phase=2}") != c.omits {
			t.Errorf("%+v: got %s with the notes %q", c, got, notes(page))
		}
	}
}
