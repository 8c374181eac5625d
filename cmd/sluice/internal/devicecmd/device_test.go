package devicecmd

import (
	"strings"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/clitest"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/view"
)

func TestDeviceWithItsAnomaly(t *testing.T) {
	opened, closed := v1.Time(1_769_181_886_000_000), v1.Time(1_769_182_886_000_000)
	d := v1.Device{
		ID: "pump-7", FirstSeen: opened, LastSeen: closed, Attributes: map[string]string{"firmware_version": "1.2.3", "color": "blue"},
		Latest:    []v1.Reading{{Time: closed, Sensor: "temperature", Value: 85.2, Score: 0.97}},
		Anomalies: []v1.Anomaly{{ID: "3-17-0", DeviceID: "pump-7", Sensor: "temperature", Opened: opened, Severity: 96.6, Cause: "spike", Value: 85.2, Expected: 21.4, Low: 20.123456, High: 22.9}},
	}
	var b strings.Builder
	if err := printDevice(&b, &d); err != nil {
		t.Fatal(err)
	}
	table := view.AnomalyTable(&b)
	d.Anomalies[0].Closed = &closed
	table.Row(view.AnomalyRow(&d.Anomalies[0])...)
	if err := table.Flush(); err != nil {
		t.Fatal(err)
	}
	clitest.Golden(t, "device", b.String())
}
