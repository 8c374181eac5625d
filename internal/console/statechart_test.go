package console

import (
	"slices"
	"testing"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

func TestAStateHasOneColourInAllRows(t *testing.T) {
	state := func(name string, from v1.Time, length time.Duration) span {
		return span{v1.StateInterval{State: name, From: from}, length}
	}
	c := stateChart{To: 10e6, Rows: []*stateRow{
		{spans: []span{state("fault", 0, time.Second), state("run", 1e6, 9*time.Second)}},
		{},
		{spans: []span{state("run", 0, 10*time.Second)}},
	}}
	c.draw()
	var got []string
	for _, row := range c.Rows {
		for _, l := range row.Lanes {
			got = append(got, l.Label+" "+c.Class(l.Label, l.Group))
		}
	}
	if want := []string{"run state-1", "fault state-0", "run state-1"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q with the brief state on top", got, want)
	}
}
