package rules

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/query/devicescan"
	"github.com/sluice-iot/sluice/store"
)

func mustCompile(t *testing.T, spec Spec) *Rule {
	t.Helper()
	spec.Severity = 60
	r, err := Compile("r", spec)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestInvalidRulesNameTheField(t *testing.T) {
	for want, spec := range map[string]Spec{
		"clear, character 4: ":                   {Clear: "t <"},
		"devices, character 1: ":                 {Devices: "battery < 1"},
		"for is -1s":                             {For: -time.Second},
		"on_open: the action is empty":           {OnOpen: &Action{}},
		"on_open: invalid command name":          {OnOpen: &Action{Command: "a b", Timeout: time.Hour}},
		"on_open: payload and timeout require":   {OnOpen: &Action{Payload: []byte("1")}},
		"on_clear: desired must be a JSON objec": {OnClear: &Action{Desired: []byte(`{},"reported":{}`)}},
		"on_clear: desired: The payload exceeds": {OnClear: &Action{Desired: []byte(`{"a":"long"}`), ShadowBytesMax: 4}},
		"on_clear: desired: Invalid":             {OnClear: &Action{Desired: []byte(`{}`), Shadow: "a/b", ShadowBytesMax: 99}},
	} {
		spec.Condition, spec.Severity = "t > 1", 60
		if _, err := Compile("r", spec); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestWarnings(t *testing.T) {
	r := mustCompile(t, Spec{Condition: `temprature > 1 or door = true or level = "high" or ok > 1`, Clear: "temprature < 0"})
	survey := Survey{Selected: 1, Numbers: []string{"level", "ok"}, Texts: []string{"door"}, Others: []string{"humidity", "temperature"}}
	got := survey.Warnings(r)
	if len(got) != 3 || !strings.Contains(got[0], `closest name is "temperature"`) || !strings.Contains(got[1], "only texts") || !strings.Contains(got[2], "only numbers") {
		t.Errorf("warnings are %q", got)
	}
}

func TestShardOfAnEarlyLevelFollowsOnlyRulesOnReadings(t *testing.T) {
	s := New(Deps{Level: func() uint32 { return feature.Alerting - 1 }})
	next := func(texts map[string]string) bool {
		request := s.Installed().Next(texts)
		if request != nil {
			if _, err := s.Apply(device.At{}, request[3:]); err != nil {
				t.Fatal(err)
			}
		}
		return request != nil
	}
	texts := map[string]string{"r": mustCompile(t, Spec{Condition: "t > 1"}).Text, "h": `{"where":"battery < 1"}`}
	if !next(texts) || next(texts) || len(s.rules) != 1 {
		t.Fatalf("the shard has %d rules, want 1 after one request", len(s.rules))
	}
	if !next(map[string]string{"r": `{"where":"battery < 1"}`}) || len(s.rules) != 0 {
		t.Error("a rule that became a health rule stays in the shard")
	}
}

func TestReplayPagesAndSeeds(t *testing.T) {
	const pageReadings = 20_000
	const n = 2*pageReadings + 10
	series := map[string][]store.Point{"door": {{Sensor: "door", Time: -5, Value: 1}}}
	for i := range int64(n) {
		series["t"] = append(series["t"], store.Point{Sensor: "t", Time: i, Value: float64(i % pageReadings)})
	}
	read := func(_ context.Context, q store.Query) ([]store.Point, error) {
		page := slices.DeleteFunc(slices.Clone(series[q.Sensor]), func(p store.Point) bool {
			return p.Time < q.From || p.Time >= q.To || q.After != nil && p.Time <= q.After.Time
		})
		return page[:min(len(page), q.Limit)], nil
	}
	var got []int64
	count, err := mustCompile(t, Spec{Condition: "t > 4 and door = true"}).Replay(t.Context(), devicescan.Source(read), []string{"d"}, 0, n, func(a Alert) { got = append(got, a.Opened, a.Closed) })
	if want := []int64{5, pageReadings, pageReadings + 5, 2 * pageReadings, 2*pageReadings + 5, 0}; err != nil || count != n || !slices.Equal(got, want) {
		t.Errorf("%d readings give %v, want %d and %v: %v", count, got, n, want, err)
	}
}
