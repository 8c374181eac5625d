package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/internal/dev/devedge"
	"github.com/sluice-iot/sluice/internal/testing/fieldbustest"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/telemetry"
)

const fieldbusConfig = `
modbus:
  - address: %s
    devices:
      - device: plant-boiler
        interval: 2s
        sensors:
          - {name: temperature, register: 40001, scale: 0.1, unit: °C}
          - {name: burner, register: 00010}
          - {name: absent, register: 40003}
      - {device: foreign, unit_id: 2, interval: 1h, sensors: [{name: n, register: 40001}]}
opcua:
  - address: %s
    server_sha256: %s
    interval: 100ms
    devices:
      - device: plant-press
        sensors:
          - {name: batch, node: "ns=2;s=String"}
          - {name: force, node: "ns=2;s=Float"}
          - {name: flow, node: "nsu=urn:plant;s=Double"}
`

func TestEdgeTranslatesModbusAndOPCUA(t *testing.T) {
	t.Parallel()
	line := fieldbustest.Modbus(t, "../internal/edge/modbus", "rtu", filepath.Join(t.TempDir(), "tty"))
	plc := fieldbustest.OPCUA(t, "../internal/edge/opcua", t.TempDir())
	c := testcluster.Start(t, edgeNode)
	s := startEdge(t, c, "plant", fmt.Sprintf(fieldbusConfig, line.Ready[0], plc.Ready[0], plc.Ready[1]))
	s.await(func(st devedge.Status) bool { return strings.Contains(fmt.Sprint(st.Problems), "opcua-client.der") })
	plc.Do(t, "trust", filepath.Join(s.Data, "opcua-client.der"))

	cl := clientOf(t, c.Nodes()[0])
	count := func(device, prefix string) (n int) {
		for r, err := range cl.Readings(t.Context(), client.ReadingsQuery{Device: device, Include: telemetry.QualityMarked}) {
			var value any = float64(r.Value)
			if r.Text != nil {
				value = *r.Text
			}
			if err == nil && strings.HasPrefix(fmt.Sprintf("%s=%v/%s@%d", r.Sensor, value, r.Status, int64(r.Time)), prefix) {
				n++
			}
		}
		return n
	}
	for _, row := range []string{"temperature=21.5/@", "burner=1/@", "absent=0/bad@"} {
		testenv.Eventually(t, row+" is stored", func() bool { return count("plant-boiler", row) > 0 })
	}
	testenv.Eventually(t, "the source time is kept", func() bool { return count("plant-press", "flow=21.5/@1700000000123000") == 1 })
	testenv.Eventually(t, "the cluster names the faults", func() bool {
		site, _ := cl.Site(t.Context(), "plant")
		return strings.Contains(fmt.Sprint(site.Problems), "plant-boiler/absent") && strings.Contains(fmt.Sprint(site.Problems), "device foreign does not match")
	})

	// The new subscription repeats the unchanged values.
	s.Kill()
	plc.Do(t, "set Double null 1 BadSensorFailure")
	s.must(s.Start(t.Context()))
	for _, row := range []string{"flow=0/bad@1700000001123000", "flow.status=BadSensorFailure/bad@", "force=21.52/@", "batch=0012/@"} {
		testenv.Eventually(t, row+" is stored once", func() bool { return count("plant-press", row) == 1 })
	}
}
