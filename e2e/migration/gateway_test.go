package migration

import (
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func TestOnlyTheGatewayTakesCommandsThroughAWildcard(t *testing.T) {
	r := newRig(t, 1)
	subscribe := "stdbuf -oL mosquitto_sub -d -v -h " + strings.Replace(r.nodes[0].MQTT, ":", " -p ", 1)
	has := func(file, text string) func() bool {
		return func() bool { return strings.Contains(r.read(file), text) }
	}
	r.spawn("logger.log", subscribe+" -t '#' -t 'zigbee2mqtt/#'")
	r.spawn("plug.log", subscribe+" -q 1 -t 'cmnd/plug/#'")
	testenv.Eventually(t, "the logger listens", has("logger.log", "Subscribed"), 2*time.Minute)
	testenv.Eventually(t, "the plug listens", has("plug.log", "Subscribed"), 2*time.Minute)

	r.run("sluice command send plug --name on --id before; sluice mapping set --ready tasmota; sluice mapping set --ready zigbee2mqtt")
	testenv.Eventually(t, "a new mapping reaches a connected device", has("plug.log", "cmnd/plug/POWER ON"), 2*time.Minute)
	if out, err := r.try(`sluice command send plug '{"percent":"1;Reset 1"}' --name dim --wait 60s`); err == nil || !strings.Contains(out, "FAILED") {
		t.Errorf("a value that alters the payload: got %v and %s", err, out)
	}
	if out, err := r.try("sluice command send lamp --name toggle --timeout 1s --wait 60s"); err == nil || !strings.Contains(out, "$NOT_DELIVERED") {
		t.Errorf("without a gateway: got %v and %s", err, out)
	}

	r.run("sluice command send hall~2Flamp --name on --id waiting")
	r.spawn("gateway.log", subscribe+" -t 'zigbee2mqtt/#' --will-topic zigbee2mqtt/bridge/state --will-payload offline")
	testenv.Eventually(t, "the gateway gets the waiting command", has("gateway.log", `zigbee2mqtt/hall/lamp/set {"state":"ON"}`), 2*time.Minute)
	if out := r.run("sluice command send --device lamp --device plug --name off --wait 60s"); !strings.Contains(out, "DELIVERED") {
		t.Errorf("to two devices: got %s", out)
	}
	testenv.Eventually(t, "the gateway gets the next command", has("gateway.log", `zigbee2mqtt/lamp/set {"state":"OFF"}`), 2*time.Minute)
	if has("logger.log", "PUBLISH")() || has("gateway.log", "TOGGLE")() || has("plug.log", "Reset")() {
		t.Error("a command went to the logger, or was sent after it had ended")
	}
}
