package machine

import (
	"fmt"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestTextsOfAnyVarietyAreStored(t *testing.T) {
	const texts = 4 * telemetry.StatesMax
	r := newRig(t)
	for i := range texts {
		r.block(modeMessage(i, fmt.Sprint("P-", i)))
	}
	r.Machine = restoreMachine(t, r.snapshotBytes())
	r.block(modeMessage(texts, "last"))
	rows := strings.Join(r.rowsOf(t), "\n")
	for i := range texts {
		if !strings.Contains(rows, fmt.Sprint("\x1fP-", i, "=")) {
			t.Fatalf("text %d is not stored", i)
		}
	}
	if s := r.device("pump").States[0]; s.Text != "last" || s.Overflow {
		t.Errorf("the latest text is %+v", s)
	}
	if x := r.readings.States.Latest(0, "mode"); !x.HasChanged() {
		t.Error("the sensor counts as constant")
	}
}

func TestUpgradeEndsTheLimitOfTexts(t *testing.T) {
	r := newRigAt(t, feature.Version12)
	for i := range telemetry.StatesMax + 1 {
		r.block(modeMessage(i, fmt.Sprint("P-", i)))
	}
	if s := r.device("pump").States[0]; s.Text != telemetry.OtherState || !s.Overflow {
		t.Fatalf("before the upgrade: %+v", s)
	}
	r.entry(FeatureEntry(feature.Version13))
	if s := r.device("pump").States[0]; s.Overflow {
		t.Errorf("after the upgrade: %+v", s)
	}
	r.block(modeMessage(1000, "new"))
	if s, rows := r.device("pump").States[0], strings.Join(r.rowsOf(t), "\n"); s.Text != "new" || !strings.Contains(rows, "\x1fnew=") {
		t.Errorf("a new text after the upgrade: %+v", s)
	}
}
