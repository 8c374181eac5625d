package dashboard

import (
	"slices"
	"strings"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

func TestCheck(t *testing.T) {
	good := v1.Panel{Title: "t", Sensors: []string{"t"}}
	for _, c := range []struct {
		name   string
		panels []v1.Panel
		want   string
	}{
		{"Städte 1", []v1.Panel{good, {Title: "q", PromQL: "avg by (site) (t)", Period: "365d"}}, ""},
		{"..", nil, "invalid dashboard name"},
		{"a/b", nil, "invalid dashboard name"},
		{"a", slices.Repeat([]v1.Panel{good}, panelsMax+1), "the limit is 24"},
		{"a", []v1.Panel{good, {Title: " ", PromQL: "t"}}, "panel 2: invalid title"},
		{"a", []v1.Panel{{Title: "t"}}, "specify sensors"},
		{"a", []v1.Panel{{Title: "t", PromQL: "sum(t"}}, "1:6: parse error"},
		{"a", []v1.Panel{{Title: "t", PromQL: "t[5m]"}}, "cannot be plotted"},
		{"a", []v1.Panel{{Title: "t", Sensors: []string{"t"}, Where: "batery < 1"}}, "character 1"},
		{"a", []v1.Panel{{Title: "t", Sensors: []string{"t"}, Period: "1h", From: new(v1.Time(1))}}, "not both"},
		{"a", []v1.Panel{{Title: "t", PromQL: "t", Width: "wide"}}, "unknown width"},
		{"a", []v1.Panel{{Title: "t", PromQL: "t", Height: "9"}}, "unknown height"},
		{"a", []v1.Panel{{Title: "t", PromQL: "t", Thresholds: v1.PanelThresholds{WarningAbove: new(9.0), CriticalAbove: new(8.0)}}}, "critical_above (8) is less than"},
		{"a", []v1.Panel{{Title: "t", PromQL: "t", Type: v1.PanelTimeline, Thresholds: v1.PanelThresholds{WarningAbove: new(9.0)}}}, "cannot have thresholds"},
		{"a", []v1.Panel{{Title: "t", PromQL: "t", Type: v1.PanelTable, RightAxis: []string{"t"}}}, "only lines and bars"},
		{"a", []v1.Panel{{Title: "t", PromQL: "t", RightUnit: "%"}}, "requires a series"},
	} {
		text, err := Encode(&v1.Dashboard{Panels: c.panels})
		if err == nil {
			err = Check(map[string]string{c.name: text}, c.name)
		}
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s %+v: got %v, want %q", c.name, c.panels, err, c.want)
		}
	}
}
