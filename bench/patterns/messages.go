package patterns

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/bench/mqtt"
)

// A payload holds the publisher's index (4 bytes), a sequence number that starts at 1 (4) and the send time (8).
const payloadBytes = 16

// message is a slot of a publisher's window. Its packet ID is the slot's index plus one.
type message struct {
	seq         uint32
	sent        time.Duration // since the start of the run
	unacked     bool
	undelivered int
}

func (m *message) finished() bool { return !m.unacked && m.undelivered == 0 }

type publisher struct {
	run   *run
	conn  *client
	index int
	topic string
	freed chan struct{} // a message has finished

	mu     sync.Mutex
	next   uint32
	window []message
}

func newPublisher(r *run, c *client, index int) *publisher {
	return &publisher{
		run: r, conn: c, index: index, topic: r.topic(index),
		freed: make(chan struct{}, 1), next: 1, window: make([]message, r.Window),
	}
}

// publish keeps the window full until the run stops, and then waits for it to empty.
func (p *publisher) publish(ctx context.Context) error {
	var packets []byte
	for {
		if p.run.stopping.Load() {
			if p.unfinished() == 0 {
				return nil
			}
		} else if packets = p.fill(packets[:0]); len(packets) > 0 {
			if _, err := p.conn.Write(packets); err != nil {
				return err
			}
		}
		select {
		case <-p.freed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// fill appends a PUBLISH for each free slot.
func (p *publisher) fill(packets []byte) []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Since(p.run.start)
	for ; ; p.next++ {
		slot := int(p.next) % len(p.window)
		if !p.window[slot].finished() {
			return packets
		}
		p.window[slot] = message{seq: p.next, sent: now, unacked: true, undelivered: p.run.receivers()}
		var payload [payloadBytes]byte
		binary.BigEndian.PutUint32(payload[:], uint32(p.index))
		binary.BigEndian.PutUint32(payload[4:], p.next)
		binary.BigEndian.PutUint64(payload[8:], uint64(now))
		packets = mqtt.V311.AppendPublish(packets, uint16(slot+1), p.topic, payload[:], false)
	}
}

func (p *publisher) unfinished() (count int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := range p.window {
		if !p.window[i].finished() {
			count++
		}
	}
	return count
}

// readAcks returns when the connection ends or the broker misbehaves.
func (p *publisher) readAcks() error {
	packet := make([]byte, mqtt.PubackBytes)
	for {
		if _, err := io.ReadFull(p.conn.reader, packet); err != nil {
			return err
		}
		if id, ok := mqtt.ParsePuback(packet); !ok || !p.acknowledge(int(id)-1) {
			return fmt.Errorf("got % x, want the PUBACK of a message in flight", packet)
		}
		p.run.acked.Add(1)
	}
}

func (p *publisher) acknowledge(slot int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if slot < 0 || slot >= len(p.window) || !p.window[slot].unacked {
		return false
	}
	p.window[slot].unacked = false
	p.notify(&p.window[slot])
	return true
}

// deliver counts a delivery, and reports whether it was expected.
func (p *publisher) deliver(seq uint32, sent time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	m := &p.window[int(seq)%len(p.window)]
	if m.seq != seq || m.sent != sent || m.undelivered == 0 {
		return false
	}
	m.undelivered--
	p.notify(m)
	return true
}

func (p *publisher) notify(m *message) {
	if m.finished() {
		select {
		case p.freed <- struct{}{}:
		default:
		}
	}
}

// receive verifies and acknowledges the deliveries to a subscriber until its connection ends.
func (r *run) receive(subscriber int) error {
	c := r.subscribers[subscriber]
	latest := map[int]uint32{}
	var acks []byte
	for {
		packet, err := mqtt.V311.Read(c.reader)
		if err != nil {
			return err
		}
		if err := r.verify(subscriber, &packet, latest); err != nil {
			return err
		}
		acks = mqtt.AppendPuback(acks, packet.ID)
		if c.reader.Buffered() == 0 {
			if _, err := c.Write(acks); err != nil {
				return err
			}
			acks = acks[:0]
		}
	}
}

// verify records a delivery. latest holds the subscriber's last sequence number from each publisher.
func (r *run) verify(subscriber int, packet *mqtt.Packet, latest map[int]uint32) error {
	if packet.Type != mqtt.Publish || packet.ID == 0 {
		return fmt.Errorf("got packet type %d, want a PUBLISH with QoS 1", packet.Type)
	}
	payload := []byte(packet.Payload)
	if len(payload) != payloadBytes || binary.BigEndian.Uint32(payload) >= uint32(r.Publishers) {
		return fmt.Errorf("a message on %s was altered", packet.Topic)
	}
	p := r.publishers[binary.BigEndian.Uint32(payload)]
	seq := binary.BigEndian.Uint32(payload[4:])
	sent := time.Duration(binary.BigEndian.Uint64(payload[8:]))
	switch {
	case packet.Topic != p.topic || r.Kind == PointToPoint && p.index != subscriber:
		return fmt.Errorf("message %d on %s was misrouted", seq, p.topic)
	case seq <= latest[p.index]:
		return fmt.Errorf("message %d on %s was duplicated or reordered", seq, p.topic)
	case !p.deliver(seq, sent):
		return fmt.Errorf("message %d on %s was duplicated or altered", seq, p.topic)
	}
	latest[p.index] = seq
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.latency.RecordValue((time.Since(r.start) - sent).Microseconds())
}
