package telemetry

import (
	"sync/atomic"
	"time"
)

// Publish is one MQTT PUBLISH on a telemetry topic, or one line of an HTTP
// request, on its way into the log. The receiver of a Publish owns Payload
// until it reports the result.
type Publish struct {
	Client   string // MQTT client id, or the idempotency key of an HTTP request
	Device   string // device id of the topic; "" on a gateway's topic or over HTTP
	Topic    string // full topic; "" over HTTP
	Payload  []byte
	Received int64  // microseconds since the epoch
	Number   uint64 // of QoS 2 from a durable session: the client's repeats have it, and none of its other publishes; 0 is none
	PacketID uint16
	QoS      byte
	Dup      bool // it may have been sent before, as the publisher says or, if there is a Number, as its session knows
	Token    bool // the publisher wants Result.Writes

	// Readings is the number of readings in the payload. The ingest path sets it before it reports the result.
	Readings int32

	// RemoteAddr identifies the connection of an HTTP request.
	RemoteAddr string

	// Transmission is set for MQTT publishes of QoS 1 and 2.
	Transmission Transmission

	// Datagram limits the recognition of repeats to ExchangeLifetime, after which the publisher may reuse PacketID and
	// Number. It requires Dup and feature level 19.
	Datagram bool

	// Shared marks an ordered stream of many devices, which a refusal would block for all of them. Messages that exceed
	// the memory budget are quarantined instead, while the quarantine has room.
	Shared bool

	// Bridged is nil unless this is a retained publish of a bridge.
	Bridged *Bridged

	// Order is shared by the publishes of one request. nil means that the publish stands alone.
	Order *Order

	// Stream is shared by the publishes of one MQTT connection, or nil.
	Stream *Stream

	// Sender is nil unless the publisher may send further messages before this one is acknowledged.
	Sender Sender

	// Time is when another system stored the payload, in microseconds; 0 is none. Messages without a timestamp get
	// consecutive microseconds from there, instead of the receive time.
	Time int64

	// Reserved is a unique time of receipt for a publish that may wait before it is stored, in microseconds; 0 is none. Messages
	// without a timestamp get it.
	Reserved int64

	// Latest, unless nil, is the last time that a message of this connection without a timestamp has got. The next one is later.
	Latest *atomic.Int64

	// TraceParent is the trace context that the publisher has sent (W3C), unchecked; "" is none.
	TraceParent string

	// Source is what the publisher sent, if Payload was made of it. A repeat is recognised by it, even if the
	// rules by which Payload was made have changed meanwhile.
	Source []byte

	// Derived, if not nil, replaces Payload with the outputs of a model. Its Device, Time, Backfill, Readings and Marked
	// are used, and must be valid.
	Derived *Message

	// Parsed, if not nil, replaces Payload with valid messages from an edge agent. They enter the log unchanged.
	Parsed []Message

	// Decoded, if not empty, replaces Payload with the messages that a Scanner would make of it. Their Device, Time, NoTime,
	// Readings and Attributes are used, and must be valid. Client must be empty, because no payload identifies a repeat.
	Decoded []Message

	// Unread are the parts of Source that gave no message. They go to quarantine one by one.
	Unread []Unread

	// Extents are those of Source, which Payload cannot express.
	Extents []MappedExtent

	// Loss describes the first value of Source that Payload lacks although it should have it. See Message.Loss.
	Loss string

	// May reports whether the publisher may write telemetry of a device that Payload names; nil: of all. It does not block.
	May func(device string) bool

	// Quarantine says why the publish is not acceptable, whatever is in it: then it goes to
	// quarantine as a whole.
	Quarantine string
}

// Unread is a part of a publish that could not be read.
type Unread struct {
	Device  string // "" if it names none
	Payload []byte // what is to be published on the same topic to read it again
	Reason  string
}

// Messages appends the messages of the publish to dst, by the rules of Scanner.Parse.
func (p *Publish) Messages(s *Scanner, dst []Message) ([]Message, error) {
	if p.Quarantine != "" {
		return p.Whole(dst), nil
	}
	from := len(dst)
	if d := p.Derived; d != nil {
		dst = next(dst, d.Device, p.Received)
		m := &dst[from]
		m.Time, m.Backfill, m.Derived = d.Time, d.Backfill, true
		m.Readings, m.Marked = append(m.Readings, d.Readings...), append(m.Marked, d.Marked...)
		return dst, nil
	}
	dst, err := p.parse(s, dst)
	if err != nil {
		return dst, err
	}
	if p.Source != nil && len(dst) == from+1 && dst[from].Reason != "" { // nothing is left of it: keep what was sent
		whole := Publish{Device: dst[from].Device, Payload: p.Source, Received: p.Received, Quarantine: dst[from].Reason}
		return whole.Whole(dst[:from]), nil
	}
	for i := range dst[from:] {
		m := &dst[from+i]
		if p.May != nil && m.Device != "" && !p.May(m.Device) {
			return dst, &DeniedError{Device: m.Device}
		}
		m.dropFleet()
	}
	for _, x := range p.Extents {
		if i := from + x.Message; i < len(dst) && dst[i].Reason == "" {
			dst[i].Extents = append(dst[i].Extents, x.Extent)
		}
	}
	if p.Loss != "" {
		p.attachLoss(dst[from:])
	}
	for _, u := range p.Unread {
		part := Publish{Device: u.Device, Payload: u.Payload, Received: p.Received, Quarantine: u.Reason}
		dst = part.Whole(dst)
	}
	return dst, nil
}

// attachLoss gives Loss to the first valid message.
func (p *Publish) attachLoss(msgs []Message) {
	for i := range msgs {
		if msgs[i].Reason == "" {
			msgs[i].lose(p.Loss)
			return
		}
	}
}

func (p *Publish) parse(s *Scanner, dst []Message) ([]Message, error) {
	if len(p.Decoded) == 0 {
		return s.Parse(p.Device, p.Payload, p.Received, dst)
	}
	for i := range p.Decoded {
		d := &p.Decoded[i]
		dst = next(dst, d.Device, p.Received)
		m := &dst[len(dst)-1]
		if m.Time, m.NoTime = d.Time, d.NoTime; d.NoTime {
			m.Time = p.Received
		}
		m.Readings = append(m.Readings, d.Readings...)
		m.Attributes = append(m.Attributes, d.Attributes...)
	}
	return dst, nil
}

// JSON returns Payload, or builds the payload that Decoded replaces.
func (p *Publish) JSON() []byte {
	if len(p.Decoded) == 0 {
		return p.Payload
	}
	var b Builder
	for i := range p.Decoded {
		m := &p.Decoded[i]
		if m.NoTime {
			b.Begin(m.Device, NoTime)
		} else {
			b.Begin(m.Device, m.Time)
		}
		for _, r := range m.Readings {
			b.Reading(r.Sensor, r.Value)
		}
		for _, a := range m.Attributes {
			b.Attribute(a.Key, a.Value)
		}
	}
	return b.Payload()
}

// PublishOverhead is what a publish in flight costs a node beside its payload: its
// record, its place in a block, the record of who published it. It keeps a flood of
// empty publishes inside the bounds.
const PublishOverhead = 512

// Cost is what the publish counts against bounds of what is in flight, in bytes.
func (p *Publish) Cost() int64 {
	const fieldBytes = 24 // of a reading or an attribute in a payload
	bytes := len(p.Payload) + len(p.Parsed)*parsedBytes
	for i := range p.Decoded {
		bytes += max(parsedBytes, fieldBytes*(len(p.Decoded[i].Readings)+len(p.Decoded[i].Attributes)))
	}
	return int64(bytes) + PublishOverhead
}

// parsedBytes is the memory of a parsed message with a few readings.
const parsedBytes = 320

// Result is what became of all messages of one Publish.
type Result struct {
	Applied     int
	Duplicate   int
	Quarantined int
	Refused     int
	Unknown     int    // not known to be durable: the publish must not be acknowledged
	Reason      string // why the first refused or quarantined message is not applied
	Note        string // what the first applied message with an odd value has lost, see Message.Warning
	Refusal     Refusal
	InRound     bool    // the publish has waited for a common round
	Writes      []Write // where what is stored became durable; nil unless Publish.Token

	// PacketShards are the shards of the messages that have a Packet.
	PacketShards ShardMask

	// Expired counts the messages that are older than a retention rule. The store may take their readings for repeats.
	Expired int
}

// Refusal says in which way a publish was refused; each has its own MQTT reason
// code and HTTP status.
type Refusal uint8

// The refusals. None means the publish was not refused.
const (
	RefusalNone     Refusal = iota
	RefusalTopic            // the topic or the device id in it is not acceptable (0x90)
	RefusalQuota            // will certainly not be committed now: disk nearly full, quota (0x97)
	RefusalDenied           // the publisher may not write telemetry of a device in it (0x87)
	RefusalTooLarge         // payload over the limit (0x95, 0x97 where 0x95 cannot be an ack)
)

// ReasonNoMemory explains a message that exceeds the memory budget. Replicas compare it, so it cannot be reworded.
const ReasonNoMemory = "the cluster is near its memory limit and accepts no new devices, sensors or attributes: see sluice status"

// ExchangeLifetime is the time within which CoAP must not reuse a message ID (RFC 7252, section 4.8.2).
const ExchangeLifetime = 247 * time.Second

// Expires reports whether a nonzero key is that of a [Publish.Datagram]. All others have their lowest bit set.
func (k DupKey) Expires() bool { return k[0]&1 == 0 }

// Sender is a connection whose messages must be stored in order.
type Sender interface {
	// Interrupt ends the connection, because one of its messages was discarded and later ones must not overtake it.
	// It does not block.
	Interrupt()
}
