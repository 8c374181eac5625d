package tap

import (
	"bytes"
	"cmp"
	"strings"

	"github.com/sluice-iot/sluice/telemetry"
)

// PayloadBytesMax is how much of a payload is kept.
const PayloadBytesMax = 64 << 10

// Outcome is what became of a publish.
type Outcome string

// The outcomes.
const (
	Readings    Outcome = "readings"
	Duplicate   Outcome = "duplicate"
	NoMapping   Outcome = "no_mapping"
	Quarantined Outcome = "quarantined"
	Refused     Outcome = "refused"
	Unknown     Outcome = "unknown"
)

// Event is a publish whose outcome is known. Its fields are borrowed from the caller.
type Event struct {
	Publish *telemetry.Publish
	Sent    []byte // the payload before any mapping; nil if Publish has it
	Retain  bool
	Outcome Outcome
	Reason  string
}

// Ingested returns the event of a publish that the ingest path has answered.
func Ingested(p *telemetry.Publish, r *telemetry.Result) Event {
	e := Event{Publish: p, Reason: cmp.Or(r.Reason, r.Note)}
	switch {
	case r.Unknown > 0:
		e.Outcome = Unknown
	case r.Refused > 0:
		e.Outcome = Refused
	case r.Applied == 0 && r.Duplicate > 0:
		e.Outcome = Duplicate
	case r.Applied == 0 && r.Quarantined > 0:
		e.Outcome = Quarantined
	default:
		e.Outcome = Readings
	}
	return e
}

// Message is the copy of an Event. It never changes.
type Message struct {
	Received int64  // microseconds
	Topic    string // "" for telemetry over HTTP
	Client   string
	QoS      byte
	Retain   bool
	Bytes    int    // of the whole payload
	Payload  []byte // at most PayloadBytesMax
	Outcome  Outcome
	Reason   string
	Readings int

	device    string // of the topic
	telemetry []byte // after any mapping; nil if it is too long, or was not stored
}

// Copy returns a Message that shares no memory with the event.
func (e *Event) Copy() *Message {
	p := e.Publish
	mapped := p.JSON()
	sent := mapped
	switch {
	case e.Sent != nil:
		sent = e.Sent
	case p.Source != nil:
		sent = p.Source
	}
	m := &Message{
		Received: p.Received, Topic: strings.Clone(p.Topic), Client: strings.Clone(p.Client), QoS: p.QoS, Retain: e.Retain,
		Bytes: len(sent), Payload: bytes.Clone(sent[:min(len(sent), PayloadBytesMax)]),
		Outcome: e.Outcome, Reason: strings.Clone(e.Reason), device: strings.Clone(p.Device),
	}
	if e.Outcome != Readings && e.Outcome != Duplicate {
		return m
	}
	m.Readings = int(p.Readings)
	switch {
	case len(mapped) > PayloadBytesMax:
	case p.Source == nil:
		m.telemetry = m.Payload
	default:
		m.telemetry = bytes.Clone(mapped)
	}
	return m
}

// Telemetry parses the stored messages again, which spares the publisher that work. It returns nil for a long payload.
func (m *Message) Telemetry() []telemetry.Message {
	if m.telemetry == nil {
		return nil
	}
	parsed, _ := telemetry.NewScanner().Parse(m.device, m.telemetry, m.Received, nil) // the ingest path has accepted it
	return parsed
}

// size is an upper bound of the memory of a message.
func (m *Message) size() int {
	const fixed = 256
	return fixed + len(m.Topic) + len(m.Client) + len(m.Reason) + len(m.Payload) + len(m.telemetry)
}
