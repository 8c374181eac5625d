package meta

import (
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/feature"
)

func TestRaiseRecordsTheMeaningsOfTheEarlierLevel(t *testing.T) {
	for _, level := range []uint32{feature.Edge, feature.Detection, feature.Version11} {
		before := &State{Feature: level, Settings: map[string]Documents{}}
		after, _ := applyFeature(before, SetFeature{Level: feature.Latest})
		got := after.Meanings()
		if !got.IgnorePlannedValues || got.IgnoreNull != (level < feature.Version11) || got.ActOnEveryAlert != (level == feature.Detection) {
			t.Errorf("from level %d: the meanings are %+v", level, got)
		}
		if len(before.Settings) > 0 {
			t.Errorf("from level %d: the earlier state was modified", level)
		}
	}
	replayed, _ := applyFeature(&State{Feature: feature.Detection}, SetFeature{Level: feature.Version11})
	if len(replayed.Settings) > 0 {
		t.Errorf("replaying the upgrade to 1.1 stores %v", replayed.Settings)
	}
}
