package awsiot

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/paho"
	"github.com/fxamacker/cbor/v2"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/internal/testing/brokertest"
	"github.com/sluice-iot/sluice/telemetry"
)

// kept hands on what is stored.
type kept chan telemetry.Publish

func (k kept) Publish(p *telemetry.Publish, done func(telemetry.Result)) {
	copied := *p
	copied.Payload = bytes.Clone(p.Payload)
	k <- copied
	done(telemetry.Result{Applied: 1})
}

func (kept) Disconnected(string, telemetry.Transmission, telemetry.ShardMask) {}

// TestReportsOfDeviceDefenderAreReadings, with long and short names, in JSON and CBOR.
func TestReportsOfDeviceDefenderAreReadings(t *testing.T) {
	stored := make(kept, 10)
	b := brokertest.Start(t, stored, broker.Config{Reserved: New()})
	c := connect(t, b, "lamp")
	c.subscribe(t, "$aws/things/lamp/defender/metrics/+/+")
	long := `{"header":{"report_id":1530304554,"version":"1.0"},"metrics":{"listening_tcp_ports":{"ports":[{"interface":"eth0","port":22}],"total":1},
		"network_stats":{"bytes_in":29358693495,"packets_out":7},"tcp_connections":{"established_connections":{"connections":[],"total":3}}},"custom_metrics":{"battery":[{"number":12.5}]}}`
	var plain map[string]any
	if err := json.Unmarshal([]byte(long), &plain); err != nil {
		t.Fatal(err)
	}
	binary, err := cbor.Marshal(plain)
	if err != nil {
		t.Fatal(err)
	}
	all := `{"sensors":{"defender.battery":12.5,"defender.bytes_in":29358693495,"defender.connections":3,"defender.packets_out":7,"defender.tcp_ports":1}}`
	for _, k := range []struct{ form, report, want, status string }{
		{"json", long, all, "ACCEPTED"},
		{"cbor", string(binary), all, "ACCEPTED"},
		{"json", `{"hed":{"rid":2,"v":"1.0"},"met":{"up":{"pts":[{"pt":5353}],"t":1},"ns":{"bi":1,"bo":2,"pi":3,"po":4}}}`,
			`{"sensors":{"defender.bytes_in":1,"defender.bytes_out":2,"defender.packets_in":3,"defender.packets_out":4,"defender.udp_ports":1}}`, "ACCEPTED"},
		{"json", `{"header":{"report_id":3}}`, "", "REJECTED"},
		{"json", `nonsense`, "", "REJECTED"},
	} {
		topic := "$aws/things/lamp/defender/metrics/" + k.form
		if _, err := c.Publish(t.Context(), &paho.Publish{Topic: topic, QoS: 1, Payload: []byte(k.report)}); err != nil {
			t.Fatalf("%s: %v", k.report, err)
		}
		if k.want != "" {
			if p := <-stored; p.Device != "lamp" || string(p.Payload) != k.want {
				t.Errorf("stored for %s: %s, want %s", p.Device, p.Payload, k.want)
			}
		}
		select {
		case m := <-c.got:
			var answer defenderAnswer
			read := json.Unmarshal
			if k.form == "cbor" {
				read = cbor.Unmarshal
			}
			if err := read(m.Payload, &answer); err != nil || answer.Status != k.status || m.Topic != topic+"/"+strings.ToLower(k.status) || answer.ThingName != "lamp" {
				t.Errorf("%.40q is answered on %s: %s", k.report, m.Topic, m.Payload)
			}
		case <-time.After(20 * time.Second):
			t.Fatalf("%.40q: no answer", k.report)
		}
	}
}
