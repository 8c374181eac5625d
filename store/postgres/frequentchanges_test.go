package postgres

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

func TestFrequentAttributesAreNumericRecentAndBounded(t *testing.T) {
	changes := []telemetry.Change{{Attribute: "floor", Value: "3"}}
	for i := range frequentChanges {
		changes = append(changes,
			telemetry.Change{Attribute: "rssi", Value: fmt.Sprint(-i % 90)},
			telemetry.Change{Attribute: "request", Value: fmt.Sprint("r", i)},
			telemetry.Change{Attribute: fmt.Sprint("once", i), Value: "1"})
	}
	counts := changeCounts{}
	counts.addChanges(changes)
	var meter changeMeter
	start := time.Now()
	meter.add(counts, start, time.Hour)
	if len(meter.current) > attributesCounted {
		t.Errorf("%d attributes are counted", len(meter.current))
	}
	for hours, want := range [][]string{{"rssi"}, {"rssi"}, nil} {
		if got := meter.frequent(start.Add(time.Duration(hours)*time.Hour), time.Hour); !slices.Equal(got, want) {
			t.Errorf("after %d hours: %q, want %q", hours, got, want)
		}
	}
}
