package console

import (
	"cmp"
	"math"
	"math/rand/v2"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

func TestPanelSurvivesItsURL(t *testing.T) {
	for _, want := range []v1.Panel{
		{PromQL: "sum(a{b=\"&=+\"})\n/ 2", Period: "7d"},
		{Sensors: []string{"a,b=c", "t °C"}, Devices: []string{"d1", "d=2"}, Agg: "max", Split: true, From: new(v1.Time(1_700_000_000_000_001)), To: new(v1.Time(1_800_000_000_000_000))},
		{PromQL: "t", Type: v1.PanelValue, Unit: "°C"},
		{PromQL: "t", Width: "third", Height: "large", RightAxis: []string{"a,b", "c"}, RightUnit: "%", Thresholds: v1.PanelThresholds{CriticalBelow: new(0.0), WarningAbove: new(1e-9)}},
		{Sensors: []string{"t"}, Where: `attributes.site = "A & B"`},
	} {
		query, err := url.ParseQuery(panel{want}.Encoded())
		must(t, err)
		got, err := validPanelOf(query)
		if got.Devices = append([]string(nil), got.Devices...); err != nil || !reflect.DeepEqual(got.Panel, want) {
			t.Errorf("got %+v, %v, want %+v", got.Panel, err, want)
		}
	}
}

func TestExploreNamesInvalidInputAndKeepsIt(t *testing.T) {
	b := newSite(t, rbac.Viewer).browser(rbac.None)
	for query, want := range map[string][]string{
		"sensor=t&from=yesterday":                {"not a valid time"},
		"sensor=t&from=2026-02-01&to=2026-01-01": {"is not before its end", `value="2026-02-01T00:00:00"`},
		"sensor=t&to=2026-01-01":                 {"no start"},
		"sensor=t&period=1y":                     {"Invalid period"},
		"sensor=t&devices=d1&where=anomaly":      {"not both", `value="d1"`},
		"sensor=t&where=anomaly+and+%3Cb%3E":     {"anomaly and <mark>&lt;</mark>b&gt;"},
		"sensor=t&warning_above=warm":            {"use a number", `value="warm"`},
		"sensor=t&warning_above=NaN":             {"use a finite number"},
		"sensor=t&promql=up":                     {"cannot be combined"},
	} {
		b.get("/explore?"+query).has(http.StatusBadRequest, append(want, "!data-lines")...)
	}
}

func TestMistakeKeepsTheWholeExpression(t *testing.T) {
	for message, want := range map[string]string{
		"where, character 1: x": "|ä|ö\nüx", "where, character 5: x": "äö\nü|x|", "where, character 6: x": "äö\nüx| |", "where, character 7: x": "||",
		"2:3: parse error: x": "äö\nü|x|", "1:3: parse error: x": "ä|ö|\nüx", "2:99: parse error: x": "äö\nüx| |", "3:1: parse error: x": "||", "timeout": "||",
	} {
		if m := mistakeIn("äö\nüx", message); m.Before+"|"+m.At+"|"+m.After != want {
			t.Errorf("%s: got %q, want %q", message, m, want)
		}
	}
}

func TestLegendHasTheFewestLabelsThatDistinguishSeries(t *testing.T) {
	for want, all := range map[string][]map[string]string{
		"d1|d2":                {{"__name__": "t", "device_id": "d1", "area": "a"}, {"__name__": "t", "device_id": "d2", "area": "b"}},
		"d1 h|d1 t|d2 t":       {{"__name__": "h", "device_id": "d1"}, {"__name__": "t", "device_id": "d1"}, {"__name__": "t", "device_id": "d2"}},
		`site=""|site=a\u202e`: {{}, {"site": "a\u202e"}},
		"d1":                   {{"__name__": "t", "device_id": "d1", "area": "a"}},
	} {
		var series []v1.PromQLSeries
		var got []string
		for _, labels := range all {
			series = append(series, v1.PromQLSeries{Labels: labels})
		}
		for _, labels := range all {
			got = append(got, seriesLabel(labels, distinguishingLabels(series)))
		}
		if strings.Join(got, "|") != want {
			t.Errorf("got %q, want %s", got, want)
		}
	}
}

func TestSortKeysOrderByValueThenID(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	values := []float64{math.NaN(), 0, math.Copysign(0, -1), -71, -70.5, 1e-300, 3, 1.7e15, math.Inf(-1)}
	ids := []string{"a", "a-", "a1", "a10", "a2", "b", "~"}
	for range 2000 {
		x, y, a, b := values[random.IntN(len(values))], values[random.IntN(len(values))], ids[random.IntN(len(ids))], ids[random.IntN(len(ids))]
		descending := random.IntN(2) == 0
		want := cmp.Compare(x, y)
		if descending || slices.ContainsFunc([]float64{x, y}, math.IsNaN) {
			want = -want
		}
		if got := strings.Compare(sortKey(y, descending, b), sortKey(x, descending, a)); got != cmp.Or(want, strings.Compare(a, b)) {
			t.Fatalf("%v of %s against %v of %s, descending %v: got %d", x, a, y, b, descending, got)
		}
	}
}
