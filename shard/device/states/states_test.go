package states

import (
	"fmt"
	"testing"

	"github.com/sluice-iot/sluice/telemetry"
)

func TestMemoryOfASensorDoesNotDependOnItsTexts(t *testing.T) {
	var x Sensor
	for i := range telemetry.StatesMax {
		x.admit(fmt.Sprint("earlier ", i))
	}
	for i := range 1000 {
		x.noteChange(fmt.Sprint(i))
	}
	if cap(x.hashes) > 2 || !x.HasChanged() {
		t.Errorf("room for %d hashes, changed: %v", cap(x.hashes), x.HasChanged())
	}
}
