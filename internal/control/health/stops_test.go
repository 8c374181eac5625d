package health

import (
	"slices"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/alarm"
)

func TestPlannedStopExplainsOnlyItsNodeAndOnlyForAWhile(t *testing.T) {
	all := []alarm.Alarm{
		alarm.New(alarm.NodeDown, "node/n0", ""),
		alarm.New(alarm.NodeDown, "node/n1", ""),
		alarm.New(alarm.DiskFull, "node/n0", ""),
		alarm.New(alarm.QuorumLost, "", ""),
	}
	var stops PlannedStops
	now := time.Now()
	expect := func(after time.Duration, want []alarm.Alarm) {
		t.Helper()
		if got := stops.Unexplained(all, now.Add(after)); !slices.Equal(got, want) {
			t.Errorf("after %v: %v, want %v", after, got, want)
		}
	}
	stops.Stopping("n0", now)
	expect(9*time.Minute, all[1:])
	expect(10*time.Minute, all)
	stops.Started("n0")
	expect(time.Minute, all)
}
