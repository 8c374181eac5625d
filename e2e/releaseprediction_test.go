package e2e

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
)

// makePrediction leaves a trained detector, an assigned ONNX model, a forecast rule that fires, and a lasting fault.
func makePrediction(t *testing.T, n *devcluster.Node) {
	t.Helper()
	f := &pumpFleet{t: t, node: n, random: rand.New(rand.NewPCG(1, 1)), ids: []string{"p0"}, began: time.Now().Add(-6 * time.Minute).Truncate(time.Second)}
	f.send(healthyPumpRows)
	f.model("train pumps --device p0")
	f.model("add --features amps,flow --outputs sum", linearONNX(t, "MatMul", 1, 1))
	f.model("assign load --device p0")

	post(t, n, fmt.Sprintf(`{"device_id":"tank","timestamp":%d,"sensors":{"fuel":101}}`, time.Now().Add(-11*time.Minute).Unix()))
	succeeds(t, n, "rule", "set", "tank-empty", "fuel <= 0", "--within", "1h")
	var lines strings.Builder
	began, random := time.Now().Add(-10*time.Minute).Unix(), rand.New(rand.NewPCG(1, 2))
	for i := range int64(600) {
		temperature := 4 + random.Float64()/5
		if i >= 450 {
			temperature += 20
		}
		fmt.Fprintf(&lines, `{"device_id":"fridge","timestamp":%d,"sensors":{"inside":%.2f}}`+"\n", began+i, temperature)
		if i%30 == 0 {
			fmt.Fprintf(&lines, `{"device_id":"tank","timestamp":%d,"sensors":{"fuel":%d}}`+"\n", began+i, 100-i/30)
		}
	}
	post(t, n, lines.String())
}

// wantPrediction checks the data of makePrediction.
func wantPrediction(t *testing.T, n *devcluster.Node) {
	t.Helper()
	eventuallyPrints(t, n, "alert list --open --device tank", "tank-empty", "expected <= 0 in")
	eventuallyPrints(t, n, "alert list --open --device fridge", "inside")
	stdout, stderr, _ := try(t, "model", "try", "pumps", "--device", "p0", "--csv", "--api", n.URL())
	wants(t, "the trained detector: "+stderr, stdout, ",p0,")
	post(t, n, `{"device_id":"p0","sensors":{"amps":11,"flow":55}}`)
	eventuallyPrints(t, n, "query p0 --sensor load.sum --format csv", "load.sum,66,")
}
