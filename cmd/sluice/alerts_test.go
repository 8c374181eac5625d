package main

import (
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/testing/testnode"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestAlertsAreListedWithTheirReadings(t *testing.T) {
	cluster := testnode.Start(t, testnode.Options{})
	for _, a := range []telemetry.Anomaly{
		{ID: "0-1-0", Device: "oven", Sensor: "t", Cause: "spike", Opened: 1e6, Severity: 90, Value: 250, Expected: 20, Low: 19, High: 21},
		{ID: "0-2-0", Device: "pump", Sensor: "t", Cause: "spike", Opened: 5e6, Severity: 60},
	} {
		cluster.AddAlert(v1.EventOpened, a)
	}
	t.Setenv("SLUICE_API", cluster.URL)

	wantOutput(t, "alert list --from @3", 0, "t: 250, expected 19 to 21", "pump")
	wantOutput(t, "alert list --opened-from @3", 0, "!oven", "pump")
	wantOutput(t, "alert list --open --limit 1", 0, "oven", "!pump")
	wantOutput(t, "alert list --open --newest --limit 1", 0, "!oven", "pump")
	wantOutput(t, "alert list --source sluice", 0, "oven", "pump")
	wantOutput(t, "alert list --source forest", 0, "!oven", "!pump")
	wantOutput(t, "alert ack 0-1-0", 0, "alerts acknowledged: 1", "0-1-0 acknowledged by anonymous at ")
}
