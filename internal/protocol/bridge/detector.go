package bridge

import (
	"strings"
	"sync"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"
	"github.com/zeebo/xxh3"

	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// idleMax ends the replay of a bridge that could send but does not. It exceeds the round trip of a satellite link.
	idleMax = 2 * time.Second
	// overtakenMax is how long queued messages may follow the first live one.
	overtakenMax = 5 * time.Second
	// idGapMax allows for the packet IDs of subscriptions between those of two publishes.
	idGapMax = 256
	// topicsMax bounds the memory of one replay to about 10 MB. Further topics count as live.
	topicsMax = 1 << 18
)

// IsStateTopic reports whether Mosquitto announces a bridge on this topic. With MQTT 5, nothing else identifies one.
func IsStateTopic(topic string) bool {
	return strings.HasPrefix(topic, "$SYS/broker/connection/") && strings.HasSuffix(topic, "/state")
}

// Detector follows one connection of a bridge. It is safe for concurrent use. A nil Detector stands for any other client.
type Detector struct {
	seed uint64

	mu         sync.Mutex
	begun      bool
	replayed   map[uint64]uint64 // payloads by topic; nil before and after the replay
	firstID    uint16            // the first one that the bridge assigned on this connection
	latestID   uint16
	queueID    uint16 // of the first queued message, or 0
	unanswered int
	active     time.Time
	liveSince  time.Time
}

// NewDetector returns the Detector for a new connection.
func NewDetector(client string) *Detector { return &Detector{seed: xxh3.HashString(client)} }

// Subscribed notes that a SUBSCRIBE or UNSUBSCRIBE has been handled.
func (d *Detector) Subscribed(packetID uint16, now time.Time) {
	if d == nil {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.begin(packetID, now)
}

func (d *Detector) begin(packetID uint16, now time.Time) {
	d.active = now
	if d.begun {
		return
	}
	d.begun = true
	d.replayed = map[uint64]uint64{}
	d.firstID = packetID
	d.latestID = packetID
}

// Answered must be called once for each call of Publish, whatever the QoS.
func (d *Detector) Answered(now time.Time) {
	if d == nil {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.unanswered--
	d.active = now
}

// Publish must see every PUBLISH in order. It returns nil for one that is not retained.
func (d *Detector) Publish(pk *packets.Packet, now time.Time) *telemetry.Bridged {
	if d == nil {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	idle := d.unanswered <= 0 && now.Sub(d.active) > idleMax
	if idle || !d.liveSince.IsZero() && now.Sub(d.liveSince) > overtakenMax {
		d.replayed = nil
	}
	d.unanswered++
	if IsStateTopic(pk.TopicName) {
		d.begin(pk.PacketID, now)
		return nil
	}
	queued := d.replayed != nil && d.wasQueued(pk.PacketID)
	if !pk.FixedHeader.Retain {
		if d.replayed != nil && !queued && pk.FixedHeader.Qos > 0 { // QoS 0 can overtake the replay
			d.noteLive(now)
		}
		return nil
	}
	m := &telemetry.Bridged{Topic: xxh3.HashStringSeed(pk.TopicName, d.seed), Payload: xxh3.Hash(pk.Payload)}
	if queued {
		m.Phase = d.phaseOfQueued(m)
	} else if d.replayed != nil {
		m.Phase = d.phaseOfCurrent(m, now)
	}
	return m
}

// wasQueued reports whether the bridge assigned a packet ID before this connection. The differences wrap like the IDs.
func (d *Detector) wasQueued(id uint16) bool {
	if id == 0 {
		return false
	}
	if id-d.latestID > idGapMax {
		if d.queueID == 0 {
			d.queueID = id
		}
		if id-d.queueID < d.firstID-d.queueID {
			return true
		}
	}
	d.latestID = id
	return false
}

func (d *Detector) phaseOfQueued(m *telemetry.Bridged) telemetry.BridgePhase {
	payload, overtaken := d.replayed[m.Topic]
	if !overtaken {
		return telemetry.BridgeQueued
	}
	d.replayed[m.Topic] = 0 // an attempt to connect queues one copy
	if payload == m.Payload {
		return telemetry.BridgeCopy
	}
	return telemetry.BridgeQueued
}

func (d *Detector) phaseOfCurrent(m *telemetry.Bridged, now time.Time) telemetry.BridgePhase {
	if _, again := d.replayed[m.Topic]; again || len(d.replayed) == topicsMax {
		d.noteLive(now)
	}
	if !d.liveSince.IsZero() {
		return telemetry.BridgeLive
	}
	d.replayed[m.Topic] = m.Payload
	if d.firstID == 1 { // the bridge has just started, and may have lost its retained messages
		return telemetry.BridgeQueued
	}
	return telemetry.BridgeReplay
}

func (d *Detector) noteLive(now time.Time) {
	if d.liveSince.IsZero() {
		d.liveSince = now
	}
}
