package opcua

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/edge/fieldbus"
	"github.com/sluice-iot/sluice/internal/testing/fieldbustest"
)

func TestWritesAVariableWithoutAValue(t *testing.T) {
	t.Parallel()
	server := fieldbustest.OPCUA(t, ".", t.TempDir())
	device := Device{Device: "d"}
	for _, name := range []string{"Unset", "Delay"} { // a Float, and a subtype of Double
		device.Sensors = append(device.Sensors, Sensor{Name: name, Node: "nsu=urn:plant;s=" + name, Write: &fieldbus.Limits{Min: "0", Max: "80"}})
	}
	cfg := Config{Address: server.Ready[0], SecurityMode: "None", Devices: []Device{device}}
	cfg.Timeout.Duration = time.Minute
	c, err := New(slog.New(slog.DiscardHandler), cfg, t.TempDir(), &fieldbustest.Intake{})
	if err != nil {
		t.Fatal(err)
	}
	fieldbustest.Run(t, c)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	for _, w := range c.Writables() {
		if got, err := w.Write(ctx, fieldbus.Number("62.5"), ctx.Err); err != nil || got != (fieldbus.Written{Current: "62.5"}) {
			t.Errorf("%s: got %+v, %v", w.Sensor, got, err)
		}
	}
}
