package api_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/testing/testnode"
	"github.com/sluice-iot/sluice/store"
)

// timeline reads all pages, and writes each interval as STATE FROM-TO xREADINGS with times in seconds.
func (n *node) timeline(query string) (intervals string, pages int) {
	var all []string
	for cursor := ""; pages == 0 || cursor != ""; pages++ {
		r := n.get("/api/v1/devices/d/states?sensor=s&cursor=" + cursor + "&" + query)
		if r.status != 200 {
			n.t.Fatalf("%s: %s", query, r.body)
		}
		page := decode[v1.StateIntervalList](n.t, r)
		for _, in := range page.States {
			to := ""
			if in.To != nil {
				to = fmt.Sprint(float64(*in.To) / 1e6)
			}
			all = append(all, fmt.Sprintf("%s%s %v-%s x%d", in.Status, in.State, float64(in.From)/1e6, to, in.Readings))
		}
		cursor = page.Next
	}
	return strings.Join(all, ", "), pages
}

func TestTimelineIsTheSameForEveryPageSize(t *testing.T) {
	n := start(t, httpapi.Config{})
	n.cluster.InsertSeries("d", "s", 1e6, false, "heat", "heat", testnode.Bad(7), "heat", true, 1.0, 1.0, "cool")
	n.cluster.InsertSeries("d", "s2", 1e6, "a", "b", "c")
	for query, want := range map[string]string{
		"":                          "off 1-2 x1, heat 2-6 x3, on 6-7 x1, 1 7-9 x2, cool 9- x1",
		"from=@2.5&to=@7":           "heat 2.5-6 x2, on 6-7 x1",
		"from=@1.5&to=@3":           "off 1.5-2 x0, heat 2-3 x1",
		"from=@2&to=@6&include=bad": "heat 2-4 x2, bad7 4-5 x1, heat 5-6 x1",
		"from=@20&to=2200-01-01":    "cool 20- x0",
		"from=@0&to=@2":             "off 1-2 x1",
		"to=@1":                     "",
		"from=@3&to=@3":             "",
	} {
		for limit := 1; limit <= 6; limit++ {
			if got, _ := n.timeline(fmt.Sprint(query, "&limit=", limit)); got != want {
				t.Errorf("%s, limit %d: got %q, want %q", query, limit, got, want)
			}
		}
	}
	wantProblem(t, n.get("/api/v1/devices/d/states"), 400, "sensor is required")
	wantProblem(t, n.get("/api/v1/devices/x/states?sensor=s"), 404)
	next := decode[v1.StateIntervalList](t, n.get("/api/v1/devices/d/states?sensor=s&limit=1")).Next
	wantProblem(t, n.get("/api/v1/devices/d/states?sensor=s2&cursor="+next), 400, "invalid cursor")
}

func TestALongStateIsReadInSeveralRequests(t *testing.T) {
	n := start(t, httpapi.Config{})
	n.cluster.InsertSeries("d", "s", 0, slices.Repeat([]any{"RUN"}, 25_000)...)
	if got, pages := n.timeline("limit=1"); got != "RUN 0- x25000" || pages != 2 {
		t.Errorf("got %q in %d pages, want one interval in 2", got, pages)
	}
}

func TestTimelineOrdersEqualTimesByArrival(t *testing.T) {
	n := start(t, httpapi.Config{})
	for arrival, value := range []float64{3, 1, 4, 2} {
		n.cluster.Insert("d", store.Point{Time: 1e6, Received: int64(arrival), Sensor: "s", Value: value})
	}
	for query, want := range map[string]string{"": "3 1-1 x1, 1 1-1 x1, 4 1-1 x1, 2 1- x1", "from=@2": "2 2- x0"} {
		for limit := 1; limit <= 4; limit++ {
			if got, _ := n.timeline(fmt.Sprint(query, "&limit=", limit)); got != want {
				t.Errorf("%s, limit %d: got %q, want %q", query, limit, got, want)
			}
		}
	}
}
