package live

import (
	"encoding/json"
	"fmt"
	"math"
	"testing"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/features/alerts/convert"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestMQTTMessageHasTheAnomalyOfTheAPI(t *testing.T) {
	for _, e := range []anomalies.Event{
		{Transition: anomaly.Opened, Anomaly: telemetry.Anomaly{ID: "1-2-p3", Cause: "level", Shares: "a 0.6\x1fa is high", Value: 1e-7, High: 1e21}},
		{Transition: anomaly.Closed, Anomaly: telemetry.Anomaly{ID: "edge-r1", Cause: "health: warm", Shares: "t is 9 (> 0)", Low: math.NaN(), Closed: 7, Normal: true}},
		{Transition: anomaly.Updated, Anomaly: telemetry.Anomaly{ID: "model.m:1", Shares: "t", Severity: 90, AckedBy: "ann", Acked: 1e15}},
	} {
		e.Anomaly.Device, e.Anomaly.Sensor, e.Anomaly.Opened = "d", "t", 1_790_000_000_000_001
		listed, _ := json.Marshal(convert.AnomalyOf(&e.Anomaly))
		want := fmt.Sprintf(`{"event":%q,"anomaly":%s}`, kindOf(&e), listed)
		if topic, got := anomalies.Message(&e.Anomaly, e.Transition); topic != "anomalies/d" || string(got) != want {
			t.Errorf("got %s %s, want %s", topic, got, want)
		}
	}
}
