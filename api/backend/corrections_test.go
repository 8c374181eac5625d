package backend

import (
	"errors"
	"strings"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestRangeDeletionsWaitForTheirFeatureLevel(t *testing.T) {
	c := open(t)
	c.state.Feature = feature.RangeDeletions - 1
	err := corrections{backend: c.node(0).Backend}.DeleteReadings(t.Context(), telemetry.RangeDeletion{Device: "d", Sensor: "s", To: 1})
	if !errors.Is(err, v1.ErrConflict) || !strings.Contains(err.Error(), feature.Remedy) {
		t.Errorf("got %v, want a conflict with the remedy", err)
	}
}
