package resend_test

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/internal/protocol/resend"
	"github.com/sluice-iot/sluice/internal/protocol/stamp"
	"github.com/sluice-iot/sluice/telemetry"
)

const capacity = 1 << 16

// cluster has a shard for each first letter of a topic.
type cluster struct {
	shards  map[byte]*resend.Window
	stamper stamp.Stamper
	now     int64
}

func newCluster() *cluster {
	return &cluster{shards: map[byte]*resend.Window{}, now: 1e15}
}

type connection struct {
	*cluster
	client  string
	tracker *resend.Tracker
}

func (c *cluster) connect(client string) *connection {
	c.now++
	return &connection{c, client, resend.NewTracker(c.now)}
}

type packet struct {
	id           uint16
	topic, value string
}

// publish reports whether the message is stored.
func (c *connection) publish(p packet, dup bool) bool {
	c.now++
	pub := telemetry.Publish{Client: c.client, Topic: p.topic, Payload: []byte(p.value), QoS: 1, PacketID: p.id, Dup: dup}
	pub.Transmission = c.tracker.Next(p.id, dup, c.now, 0)
	messages := []telemetry.Message{{NoTime: true, Received: c.now}}
	c.stamper.Stamp(&pub, messages)
	if c.shards[p.topic[0]] == nil {
		c.shards[p.topic[0]] = resend.NewWindow(capacity)
	}
	w := c.shards[p.topic[0]]
	m := resend.Message{Packet: messages[0].Packet, Key: messages[0].Dup, Retry: messages[0].Retry}
	isNew := w.Judge(&m) != resend.Repeat
	w.Record(&m, isNew)
	return isNew
}

func (c *cluster) restore() {
	for id, w := range c.shards {
		c.shards[id] = resend.NewWindow(capacity)
		c.shards[id].Decode(wire.NewReader(w.Snapshot().Append(nil)))
	}
}

func (c *cluster) resize() {
	for id, w := range c.shards {
		c.shards[id] = resend.NewWindow(capacity)
		c.shards[id].Take(w, w.Len())
	}
}

// A script has publishes as ID:TOPIC:VALUE. "!" sets DUP, "<" uses the first connection, and brackets expect a repeat.
// "|" reconnects, "." sends DISCONNECT, and "..." waits ten minutes.
func TestResendsAreStoredUnlessTheyRepeat(t *testing.T) {
	for name, script := range map[string]string{
		"lost acknowledgement":           "1:a:1 | [!1:a:1] | [!1:a:1]",
		"lost acknowledgements":          "1:a:1 2:a:0 3:a:1 | [!1:a:1] | [!1:a:1] [!2:a:0] [!3:a:1] !4:a:0",
		"resend after a timeout":         "1:a:1 2:a:0 [!1:a:1] [!2:a:0]",
		"resend after a long outage":     "1:a:1 ... ... | [!1:a:1]",
		"publish before the resend":      "1:a:1 | 2:a:0 [!1:a:1]",
		"resends in random order":        "1:a:1 2:a:0 | !3:a:1 [!2:a:0] [!1:a:1]",
		"random IDs":                     "900:a:1 17:a:0 40000:a:1 | [!900:a:1] [!17:a:0] [!40000:a:1]",
		"lowest free ID":                 "1:a:1 2:a:0 1:a:1 | [!2:a:0] [!1:a:1]",
		"across the wrap":                "65535:a:1 1:a:0 | [!65535:a:1] [!1:a:0]",
		"paused node":                    "| !1:a:1 | 1:a:0 [<1:a:1] | [!1:a:0]",
		"paused node with a resend":      "| !1:a:1 | 1:a:0 [<!1:a:1]",
		"paused node delivers first":     "| !1:a:1 [<1:a:1] <2:a:0 [!2:a:0] | [!1:a:1] [!2:a:0]",
		"wet, dry, wet":                  "1:a:1 | 1:a:0 | !1:a:1",
		"unchanged after a DISCONNECT":   "1:a:1 . | !1:a:1 | [!1:a:1] . | !1:a:1",
		"wet and dry in one connection":  "1:a:1 2:a:0 . | !1:a:1 | [!1:a:1]",
		"DISCONNECT between resends":     "1:a:1 2:a:0 | [!1:a:1] . | [!2:a:0]",
		"another topic":                  "7:a:1 | !7:aa:1",
		"equal message after a resend":   "| !1:a:1 | 1:a:1",
		"dry has another ID":             "1:a:1 | 2:a:0 | !1:a:1",
		"dry is lost too":                "2:a:1 | !1:a:0 !2:a:1",
		"ID reused in another shard":     "1:a:1 1:b:5 2:a:0 | !1:a:1",
		"random ID returns much later":   "900:a:1 ... 17:a:0 ... 5:a:0 | !900:a:1",
		"unchanged beside a new reading": "1:a:20 2:aa:0 | 1:a:21 | !2:aa:0",
	} {
		t.Run(name, func(t *testing.T) {
			for _, between := range []func(*cluster){func(*cluster) {}, (*cluster).restore} {
				runScript(t, "sensor", script, between)
			}
		})
	}
}

func TestImportMayResendAcknowledgedMessages(t *testing.T) {
	runScript(t, telemetry.ImportClientPrefix+"1f-0", "1:a:1 2:a:2 | 3:a:3 | [!1:a:1] [!2:a:2] [!3:a:3] !4:a:4", (*cluster).restore)
}

func runScript(t *testing.T, client, script string, between func(*cluster)) {
	c := newCluster()
	first := c.connect(client)
	current := first
	for i, step := range strings.Fields(script) {
		between(c)
		switch step {
		case "|":
			current = c.connect(client)
		case ".":
			last := current.tracker.Latest()
			c.shards['a'].Disconnected(resend.Disconnect{Sender: stamp.SenderHash(client), Connection: last.Connection, Sequence: last.Sequence})
		case "...":
			c.now += (10 * time.Minute).Microseconds()
		default:
			through := current
			if strings.Contains(step, "<") {
				through = first
			}
			fields := strings.Split(strings.Trim(step, "[]<!"), ":")
			id, _ := strconv.Atoi(fields[0])
			stored := through.publish(packet{uint16(id), fields[1], fields[2]}, strings.Contains(step, "!"))
			if want := step[0] != '['; stored != want {
				t.Errorf("%s: step %d (%s): stored is %v, want %v", script, i, step, stored, want)
			}
		}
	}
}

func TestBridgeThatWrapsItsPacketIDsLosesNothing(t *testing.T) {
	// 15 divides 65,535, so every cycle repeats the topic and the value of each packet ID.
	nth := func(n int) packet {
		return packet{uint16(n%65535 + 1), string(rune('a' + n%5)), fmt.Sprint(n % 3)}
	}
	const arrived = 70_000
	c := newCluster()
	bridge := c.connect("bridge")
	for n := range arrived {
		bridge.publish(nth(n), false)
	}
	bridge = c.connect("bridge")
	for n := arrived - 1000; n < arrived+1000; n++ {
		if stored := bridge.publish(nth(n), true); stored != (n >= arrived) {
			t.Fatalf("resend of message %d, after %d had arrived: stored is %v", n, arrived, stored)
		}
	}
}

func TestBusyClientDoesNotDisplaceOthers(t *testing.T) {
	const sleepers = 30_000
	c := newCluster()
	for n := range sleepers {
		c.connect(fmt.Sprint("sleeper", n)).publish(packet{1, "a", "1"}, false)
	}
	busy := c.connect("busy")
	for n := range 200_000 {
		busy.publish(packet{uint16(n%65535 + 1), "a", "1"}, false)
	}
	for n := range sleepers {
		if c.connect(fmt.Sprint("sleeper", n)).publish(packet{1, "a", "1"}, true) {
			t.Fatalf("the repeat of sleeper %d is stored", n)
		}
	}
	if got := c.shards['a'].Len(); got != capacity {
		t.Errorf("the window has %d messages, want %d", got, capacity)
	}
}

func TestFullWindowForgetsTheOldestMessage(t *testing.T) {
	c := newCluster()
	c.shards['a'] = resend.NewWindow(3)
	var stored []uint16
	client := c.connect("c")
	for _, id := range []uint16{1, 2, 3, 1, 4, 1, 3, 4, 2} {
		if client.publish(packet{id, "a", "1"}, true) {
			stored = append(stored, id)
		}
	}
	if want := []uint16{1, 2, 3, 4, 2}; !slices.Equal(stored, want) {
		t.Errorf("stored %v, want %v", stored, want)
	}
}

func FuzzDecode(f *testing.F) {
	c := newCluster()
	for id := range uint16(5) {
		c.connect("c").publish(packet{id + 1, "a", "1"}, id%2 == 0)
	}
	f.Add(c.shards['a'].Snapshot().Append(nil))
	recode := func(data []byte) []byte {
		w := resend.NewWindow(4)
		w.Decode(wire.NewReader(data))
		return w.Snapshot().Append(nil)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		resend.DecodeDisconnects(data)
		once := recode(data)
		if twice := recode(once); !bytes.Equal(once, twice) {
			t.Errorf("%x becomes %x", once, twice)
		}
	})
}
