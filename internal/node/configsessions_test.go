package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/broker/ingest"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestLimitsOfClientsReachTheBroker(t *testing.T) {
	cfg := Defaults()
	cfg.MQTT.Sessions = SessionsConfig{ExpiryMax: 48 * time.Hour, SubscriptionsMax: 7, QueueMessagesMax: 8, QueueMiBMax: 9}
	cfg.MQTT.PayloadKiBMax = 2048
	got, err := cfg.MQTT.broker(nil)
	if err != nil {
		t.Fatal(err)
	}
	if got.SessionExpiryMax != 48*time.Hour || got.SubscriptionsMax != 7 || got.QueueMax != 8 || got.QueueBytesMax != 9<<20 ||
		got.PayloadBytesMax != 2<<20 || got.PacketBytesMax <= 2<<20 {
		t.Errorf("the broker is configured with %+v", got)
	}
	if err := got.Validate(); err != nil {
		t.Error(err)
	}
}

func TestImpossibleLimitsOfClientsAreNamed(t *testing.T) {
	_, err := LoadConfig(temp(t, "n.yaml", minimalConfig), nil, []string{"mqtt.sessions.expiry_max=0s", "mqtt.sessions.subscriptions_max=10001", "mqtt.sessions.queue_messages_max=0",
		"mqtt.sessions.queue_mib_max=1", "mqtt.payload_kib_max=2000", "mqtt.limits.connects=nan", "mqtt.limits.device_publishes=-1", "mqtt.keep_alive_max=1500ms", "mqtt.commit_target=1ms"})
	for _, want := range []string{
		"mqtt.sessions.expiry_max: is 0s: use 1s to 366d\n", "mqtt.sessions.subscriptions_max: is 10001: use 1 to 10000\n", "queue_messages_max: is 0: ", "less than one payload",
		"mqtt.limits.connects: is NaN: use 1 or more\n", "mqtt.limits.device_publishes: is -1: use 0 or more (0: no limit)\n", "whole seconds", "mqtt.commit_target: is 1ms: use 5ms to 5s (0: none)\n",
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v\ndoes not say %q", err, want)
		}
	}
}

func TestRangesEndWhereThePackagesBehindThemDo(t *testing.T) {
	values := valuesOf(&Config{})
	for key, want := range map[string]string{
		"mqtt.payload_kib_max": fmt.Sprint("1 to ", telemetry.PayloadBytesMax>>10),
		"mqtt.keep_alive_max":  fmt.Sprintf("1s to %.0fs", broker.KeepAliveMaxMax.Seconds()),
		"mqtt.commit_target":   fmt.Sprint("5ms to ", ingest.TargetMax),
	} {
		if got := values[key].tag.Get("range"); got != want {
			t.Errorf("%s: %s, want %s", key, got, want)
		}
	}
}
