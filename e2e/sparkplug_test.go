package e2e

import (
	"bufio"
	"encoding/hex"
	"os"
	"strings"
	"testing"

	"github.com/eclipse/paho.golang/paho"

	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// TestEdgeNodeIsBornAgain sends what an edge node sent, but its births only when it is asked for them.
func TestEdgeNodeIsBornAgain(t *testing.T) { testcluster.Simulate(t, testEdgeNodeIsBornAgain) }

func testEdgeNodeIsBornAgain(t *testing.T) {
	c := testcluster.Start(t)
	nodes := c.Nodes()
	succeeds(t, nodes[0], "mapping", "set", "--ready", "sparkplug")
	edge := dialMQTT(t, nodes[1], mqttOptions{id: "edge", clean: true})
	edge.subscribe("spBv1.0/Plant 1/NCMD/line-1/#", 0)
	f, err := os.Open("../telemetry/sparkplug/testdata/session.txt")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var births, data []*paho.Publish
	for lines := bufio.NewScanner(f); lines.Scan(); {
		line := lines.Text()
		i := strings.LastIndexByte(line, ' ')
		payload, err := hex.DecodeString(line[i+1:])
		if err != nil {
			t.Fatal(err)
		}
		p := &paho.Publish{Topic: line[:i], QoS: 1, Payload: payload}
		switch {
		case strings.Contains(p.Topic, "BIRTH/"):
			births = append(births, p)
		case strings.Contains(p.Topic, "/DDATA/"):
			data = append(data, p)
		}
	}
	publish := func(list []*paho.Publish) {
		t.Helper()
		for _, p := range list {
			if _, err := edge.Publish(t.Context(), p); err != nil {
				t.Fatalf("%s: %v", p.Topic, err)
			}
		}
	}
	publish(data[:1])
	testenv.Eventually(t, "the edge node is asked to be born again", func() bool {
		got := edge.received()
		return len(got) == 1 && strings.Contains(got[0], "Node Control/Rebirth")
	})
	wants(t, "quarantine", succeeds(t, nodes[2], "quarantine", "list"), "alias 10 is unknown")
	publish(births)
	publish(data[:1])
	got, err := readings(t.Context(), nodes[2], "Plant~201:line-1:press")
	if err != nil {
		t.Fatal(err)
	}
	values := map[string][]float64{}
	for _, r := range got {
		values[r.Sensor] = append(values[r.Sensor], r.Value)
	}
	if v := values["Offset"]; len(v) != 2 || v[0] != -5 || v[1] != -6 {
		t.Errorf("Offset is %v, want -5 of the birth and -6: %v", v, values)
	}
}

// A will is published by the leader of the client's shard. One client id connects to each of two nodes, so at least one
// of its wills comes from a node that has not seen the births.
func TestDevicesOfADeadEdgeNodeGoOffline(t *testing.T) {
	testcluster.Simulate(t, testDevicesOfADeadEdgeNodeGoOffline)
}

func testDevicesOfADeadEdgeNodeGoOffline(t *testing.T) {
	nodes := testcluster.Start(t, withShards(2)).Nodes()
	succeeds(t, nodes[0], "mapping", "set", "--ready", "sparkplug")
	online := func(id, want string) func() bool {
		return func() bool {
			d, err := clientOf(t, nodes[2]).Device(t.Context(), id)
			return err == nil && d.Attributes["online"] == want
		}
	}
	birth := func(c *mqttClient, topic, id string, payload []byte) {
		testenv.Eventually(t, id+" is online", func() bool {
			c.Publish(t.Context(), &paho.Publish{Topic: topic, QoS: 1, Payload: payload})
			return online(id, "true")()
		})
	}
	birth(dialMQTT(t, nodes[2], mqttOptions{id: "neighbor", clean: true}), "spBv1.0/g/DBIRTH/e2/press", "g:e2:press", []byte("\x18\x01"))
	for i, n := range nodes[:2] {
		bdSeq := append([]byte("\x12\x09\x0a\x05bdSeq\x58"), byte(i))
		edge := dialMQTT(t, n, mqttOptions{id: "edge", clean: true, brief: true, will: &paho.WillMessage{Topic: "spBv1.0/g/NDEATH/e", QoS: 1, Payload: bdSeq}})
		birth(edge, "spBv1.0/g/NBIRTH/e", "g:e", bdSeq)
		birth(edge, "spBv1.0/g/DBIRTH/e/press", "g:e:press", []byte("\x18\x01"))
		edge.conn.Close()
		testenv.Eventually(t, "the edge node is offline", online("g:e", "false"))
		testenv.Eventually(t, "its device is offline", online("g:e:press", "false"))
	}
	if !online("g:e2:press", "true")() {
		t.Error("the device of another edge node went offline")
	}
}
