package fleetcheck

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/internal/dev/simulate"
)

// regressionMax is the highest accepted ratio of a cost to its earlier value. It leaves room for the noise between runs.
const regressionMax = 1.25

// TestCapacityWithDeclarations saturates the previous release and this one in turns. This one has declarations for the sensors.
func TestCapacityWithDeclarations(t *testing.T) {
	if os.Getenv("FLEET_BEFORE") == "" {
		t.Skip("make bench-sensors runs it")
	}
	const rounds, length = 7, 8 * time.Second
	const connections = 8
	devices := setting(t, "DEVICES", 100_000)
	var clusters [2]cluster
	var loads [2]bench.Load
	for i, binary := range []string{os.Getenv("FLEET_BEFORE"), os.Getenv("FLEET_BINARY")} {
		clusters[i].startNodes(t, binary)
		loads[i] = bench.Load{
			Addrs: []string{clusters[i].Nodes()[0].MQTT}, Connections: connections, Window: 1000, Devices: devices / connections, Duration: length,
			Source: simulate.NewFleet(simulate.Config{Devices: devices, Seed: 1}),
		}
	}
	for _, name := range []string{"temperature", "humidity", "pressure"} {
		spec := fmt.Appendf(nil, `{"sensor":%q,"type":"measurement","min":-100,"max":2000,"error_codes":[-127],"min_change":0.1,"interval":"1m"}`, name)
		_, err := clusters[1].api.Apply(t.Context(), v1.ApplyRequest{Settings: []v1.Setting{{SettingID: v1.SettingID{Kind: "sensor", Name: name}, Spec: spec}}})
		must(t, err)
	}
	var ratios []float64
	for round := range rounds + 1 {
		var rates [2]float64
		for turn := range clusters {
			i := (turn + round) % len(clusters)
			result, err := bench.Run(t.Context(), loads[i])
			must(t, err)
			rates[i] = float64(result.Acked) / length.Seconds()
		}
		fmt.Printf("round %d: %.0f messages/s before, %.0f now\n", round, rates[0], rates[1])
		if round > 0 { // the first one registers the devices
			ratios = append(ratios, rates[1]/rates[0])
		}
	}
	slices.Sort(ratios)
	fmt.Printf("capacity is %.3f of the previous release's (median; %.3f to %.3f)\n", ratios[rounds/2], ratios[0], ratios[rounds-1])
	if ratios[rounds/2] < 1/regressionMax {
		t.Errorf("regression: want at least %.2f of the previous release's capacity", 1/regressionMax)
	}
}
