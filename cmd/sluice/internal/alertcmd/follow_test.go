package alertcmd

import (
	"testing"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
)

func TestFollowFiltersEventsButNoGaps(t *testing.T) {
	own := client.Event{Kind: v1.EventOpened, Anomaly: v1.Anomaly{Sensor: "t", Rule: "hot"}}
	finding := client.Event{Kind: v1.EventOpened, Anomaly: v1.Anomaly{Sensor: "flow", Source: "forest"}}
	for _, c := range []struct {
		filter       Filter
		own, finding bool
	}{
		{Filter{}, true, true},
		{Filter{Source: "sluice"}, true, false},
		{Filter{Source: "forest"}, false, true},
		{Filter{Rule: "hot"}, true, false},
		{Filter{Sensor: "flow"}, false, true},
		{Filter{Sensor: "flow", Rule: "hot"}, false, false},
	} {
		got := [3]bool{c.filter.selects(&own), c.filter.selects(&finding), c.filter.selects(&client.Event{Kind: v1.EventGap})}
		if want := [3]bool{c.own, c.finding, true}; got != want {
			t.Errorf("%+v selects %v of a rule's event, a finding and a gap, want %v", c.filter, got, want)
		}
	}
}
