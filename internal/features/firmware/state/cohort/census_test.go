package cohort

import (
	"testing"

	"github.com/sluice-iot/sluice/api/v1/rolloutspec"
)

func TestUnusualReadingsExtendTheWatchUntilTheDetectorsDecide(t *testing.T) {
	const done, gap = 1000, 10
	rules := Rules{Began: 900, Watch: 6 * gap, Silence: 6 * gap}
	for name, c := range map[string]struct {
		unusual  bool
		anomaly  int64
		readings int64
		proven   int
	}{
		"normal":                   {readings: 6, proven: 1},
		"unusual":                  {unusual: true, readings: 25},
		"anomaly before an update": {unusual: true, anomaly: 500, readings: 25},
		"anomaly is counted":       {unusual: true, anomaly: done + gap, readings: 6, proven: 1},
		"never confirmed":          {unusual: true, readings: confirmGaps, proven: 1},
	} {
		now := done + c.readings*gap
		d := Device{Phase: Updated, Began: 950, Done: done, Heard: now, Gap: gap, Anomaly: c.anomaly, Unusual: c.unusual}
		var census rolloutspec.Census
		Count(&census, &d, &rules, now)
		if census.Proven != c.proven || census.Pending != 1-c.proven {
			t.Errorf("%s: %d proven and %d pending, want %d and %d", name, census.Proven, census.Pending, c.proven, 1-c.proven)
		}
	}
}
