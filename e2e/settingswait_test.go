package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/testing/testcluster"
)

// Leaders fetch settings four times a second, so a change that did not wait would miss some of the shards.
func TestDeclarationsApplyWhenTheCommandReturns(t *testing.T) {
	testcluster.Simulate(t, testDeclarationsApplyWhenTheCommandReturns)
}

func testDeclarationsApplyWhenTheCommandReturns(t *testing.T) {
	const meters = 24
	nodes := testcluster.Start(t, withShards(6)).Nodes()
	writer := operatorAt{t: t, node: nodes[0]}
	reader := operatorAt{t: t, node: nodes[1]}
	publish := func(at time.Time, sensor, value string) {
		t.Helper()
		var lines strings.Builder
		for meter := range meters {
			fmt.Fprintf(&lines, `{"device_id":"m%d","timestamp":%d,"sensors":{%q:%s}}`+"\n", meter, at.Unix(), sensor, value)
		}
		post(t, reader.node, lines.String())
	}
	for i, value := range []string{"1000", "1030", "0", "1100"} {
		publish(time.Now().Add(time.Duration(i-5)*time.Hour), "ENERGY.Total", value)
	}
	wantIncrease := func(perMeter int) {
		t.Helper()
		reader.run(0, "", `promql sum(increase({"ENERGY.Total"}[1d]anchored)) --format csv`, fmt.Sprintf(",%d\n", meters*perMeter))
	}
	const asDropout, asReset = 100, 1130
	wantIncrease(asReset)

	writer.run(0, "{kind: sensor, name: total, spec: {sensor: ENERGY.Total, type: lifetime_counter}}", "apply -f -")
	wantIncrease(asDropout)
	writer.run(0, "", "settings delete sensor total")
	wantIncrease(asReset)

	writer.run(0, "", "mapping set --ready tasmota")
	wantIncrease(asDropout)
	writer.run(0, "", "mapping delete tasmota")
	wantIncrease(asReset)

	publish(time.Now().Add(-time.Minute), "level", "1")
	writer.run(0, "{kind: sensor, name: level, spec: {sensor: level, ignore_null: true}}", "apply -f - --confirm")
	publish(time.Now().Add(-time.Second), "level", "null")
	if out := reader.run(0, "", "device latest --sensor level", "m0 "); strings.Contains(out, "absent") {
		t.Errorf("null has ended a value, although it is to be ignored:\n%s", out)
	}
}
