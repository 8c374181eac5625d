package stamp

import (
	"encoding/binary"
	"slices"
	"sync/atomic"

	"github.com/zeebo/xxh3"

	"github.com/sluice-iot/sluice/telemetry"
)

// Stamper never assigns the same time twice. It is safe for concurrent use.
type Stamper struct {
	// Agent selects the format of an edge agent's queue. Its messages get neither AddPackets nor AddChanges, and lose the full
	// names of shortened sensors.
	Agent bool

	clock   atomic.Int64 // the latest time given by tick
	uptimes uptimes
}

// Stamp completes the messages of a publish.
func (s *Stamper) Stamp(pub *telemetry.Publish, msgs []telemetry.Message) {
	s.mark(pub, msgs)
	// A resend may find the stream in another state, so only its key can recognize a message that was moved.
	keyed := pub.Stream != nil && (pub.Stream.Keep(msgs) || pub.Dup && len(msgs) == 1)
	s.identify(pub, msgs, keyed)
	if s.Agent {
		dropFullNames(msgs)
		return
	}
	AddPackets(pub, msgs)
	AddChanges(pub, msgs)
}

// dropFullNames removes the full names of shortened sensors, which the components of an agent would store as attributes.
func dropFullNames(msgs []telemetry.Message) {
	isFullName := func(a telemetry.Attribute) bool { return telemetry.IsFullName(a.Key) }
	for i := range msgs {
		if m := &msgs[i]; slices.ContainsFunc(m.Attributes, isFullName) {
			m.Attributes = slices.DeleteFunc(slices.Clone(m.Attributes), isFullName)
		}
	}
}

// identify gives messages without a time of their own, and quarantined ones, the
// key by which a redelivery is recognised, and quarantined ones their topic. With keyed, all messages get a key.
func (s *Stamper) identify(pub *telemetry.Publish, msgs []telemetry.Message, keyed bool) {
	for i := range msgs {
		m := &msgs[i]
		if m.Reason != "" {
			m.Topic = pub.Topic
		}
		own := !keyed && !m.NoTime && m.Reason == "" && pub.Source == nil // times made of the receive time, as in SenML, differ in a repeat
		if m.NoTime && !m.ClockUnset && pub.Time != 0 {
			m.Time, m.NoTime = pub.Time+int64(i), false
		} else if m.NoTime && !m.ClockUnset {
			// Only their time distinguishes such messages, so two that were received in
			// the same microsecond must get different ones.
			m.Received = s.timeOf(pub, m.Received)
			m.Time = m.Received
		}
		overHTTP := pub.Topic == ""
		if own || pub.Client == "" || pub.QoS == 0 && !overHTTP {
			continue
		}
		m.Retry = pub.Dup
		m.Dup = dupKey(pub, sender(pub, m), i)
	}
}

// Reserve returns a value for telemetry.Publish.Reserved.
func (s *Stamper) Reserve(received int64) int64 { return s.tick(received) }

// timeOf returns the time of a message that has none. It keeps the order of the message's connection.
func (s *Stamper) timeOf(pub *telemetry.Publish, received int64) int64 {
	if pub.Reserved != 0 {
		received = pub.Reserved
	} else {
		received = s.tick(received)
	}
	if pub.Latest == nil {
		return received
	}
	return advance(pub.Latest, received)
}

// tick returns a time for a message that has none, and a different one for each: the time of
// its receipt, or the microsecond after the last one that was given. If the clock was put back by
// more than tickMax, the times go back with it.
func (s *Stamper) tick(received int64) int64 { return advance(&s.clock, received) }

func advance(clock *atomic.Int64, received int64) int64 {
	for {
		last := clock.Load()
		next := max(received, last+1)
		if next-received > tickMax {
			next = received
		}
		if clock.CompareAndSwap(last, next) {
			return next
		}
	}
}

// tickMax is how far ahead of their receipt messages may be dated, us. Clocks are put back by so
// much without anybody noticing.
const tickMax = 4 * 1_000_000

// dupKey hashes what a redelivered publish repeats: sender, packet id, number and
// payload; the position tells the elements of an array apart. With a number, an equal
// publish that uses the packet id after this one is complete has another key.
func dupKey(pub *telemetry.Publish, sender string, position int) telemetry.DupKey {
	h := xxh3.HashString128(sender)
	var buf [28]byte
	b := buf[:20]
	binary.LittleEndian.PutUint64(b, h.Lo)
	binary.LittleEndian.PutUint64(b[8:], h.Hi)
	binary.LittleEndian.PutUint16(b[16:], pub.PacketID)
	binary.LittleEndian.PutUint16(b[18:], uint16(position))
	if pub.Number > 0 {
		b = binary.LittleEndian.AppendUint64(b, pub.Number)
	}
	seed, sent := xxh3.Hash(b), pub.Payload
	if pub.Source != nil {
		sent = pub.Source
	}
	k := telemetry.DupKey(xxh3.Hash128Seed(sent, seed).Bytes())
	k[0] |= 1 // never the zero key, which means none
	if pub.Datagram {
		k[0] = k[0]&^1 | 2
	}
	return k
}
