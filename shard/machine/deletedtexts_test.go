package machine

import (
	"math"
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestDeletedTextLeavesTheAttributeAndItsHistory(t *testing.T) {
	type deletion struct{ from, to, previous int64 } // hours; previous is -1 without an earlier reading
	reports := map[int]string{0: "a", 10: "b", 20: "b", 30: "b", 40: "c"}
	for name, c := range map[string]struct {
		level     uint32
		deletions []deletion
		history   string
		current   string
	}{
		"a past value":        {FeatureLevel, []deletion{{5, 35, 0}}, " a@0 @10 c@40", "c"},
		"the current value":   {FeatureLevel, []deletion{{35, 45, 30}}, " a@0 b@10 @40", ""},
		"all values":          {FeatureLevel, []deletion{{-5, 45, -1}}, "", ""},
		"the start of a run":  {FeatureLevel, []deletion{{5, 15, 0}}, " a@0 @10 b@15 c@40", "c"},
		"the end of a run":    {FeatureLevel, []deletion{{15, 35, 10}}, " a@0 b@10 c@40", "c"},
		"its start, then end": {FeatureLevel, []deletion{{5, 15, 0}, {18, 35, 0}}, " a@0 @10 c@40", "c"},
		"its end, then start": {FeatureLevel, []deletion{{18, 35, 10}, {5, 15, 0}}, " a@0 @10 c@40", "c"},
		"as version 1.3":      {feature.Version13, []deletion{{-5, 45, -1}}, " a@0 b@10 c@40", "c"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRigAt(t, c.level)
			r.reportAttribute(0, "site", "north")
			for hour := 0; hour <= 40; hour += 10 {
				r.reportAttribute(hour, "card", reports[hour])
			}
			for _, x := range c.deletions {
				d := telemetry.RangeDeletion{Device: "d", Sensor: "card", From: epoch2026 + x.from*historyHour, To: epoch2026 + x.to*historyHour}
				previous := &store.Point{Sensor: "card", Time: epoch2026 + x.previous*historyHour}
				if x.previous < 0 {
					previous = nil
				}
				if err, failed := r.request(DeleteRange(&d, previous)).(error); failed {
					t.Fatal(err)
				}
			}
			if got := r.attributeHistory(t, "card"); got != c.history {
				t.Errorf("history is %q, want %q", got, c.history)
			}
			if got := r.attributeHistory(t, "site"); got != " north@0" {
				t.Errorf("history of another attribute is %q", got)
			}
			dev, _ := r.devices.Find("d")
			if got, _ := r.attributes.Value(dev, "card"); got != c.current {
				t.Errorf("value is %q, want %q", got, c.current)
			}
			restored := restoreMachine(t, r.snapshotBytes())
			if restored.digest() != r.digest() {
				t.Error("a replica from a snapshot has another digest")
			}
			if got := restored.RangeDeletions(0, math.MaxUint64)[0].Attribute; got != (c.level == FeatureLevel) {
				t.Errorf("at level %d, the deletion includes the attribute: %v", c.level, got)
			}
		})
	}
}
