package edgeproto

import "github.com/sluice-iot/sluice/telemetry"

// Message is a parsed message. Marked readings are among its Readings. The encoding omits Note and Relayed, and preserves
// the value of each number, but not its trailing zeros.
//
// On the uplink, Time is final. Received is 0 if device, time and readings identify the message. Otherwise it is a
// stamp that is unique for the device and equal in every retransmission.
type Message struct {
	telemetry.Message
	// Epoch is the period of the agent's clock that Time was taken from. It is 0 if Time needs no repair.
	Epoch uint32
	// Refill is set if the message was acknowledged before, so that subscribers have had it.
	Refill bool
}

// Flags of a message.
const (
	flagNoTime = 1 << iota
	flagMonitored
	flagReceived
	flagDup
	flagClockUnset
	flagDerived
	flagQuarantined
	flagQuiet
	flagNotify
	flagRefill
	flagsEnd
)

// Bits in the head of a message. Each announces a part that differs from the device's previous message.
const (
	headProperties = 1 << iota
	headSensors
	headAttributes
	headBits = iota
)

// Device references in the head of a message.
const (
	devicePredicted = iota // the device that followed the previous one last time
	deviceNew
	deviceFirst // plus its index
)

// properties are the fields of a message that rarely change.
type properties struct{ flags, epoch, nulls uint32 }

func propertiesOf(m *Message) properties {
	p := properties{epoch: m.Epoch, nulls: m.Nulls}
	for bit, set := range [...]bool{
		m.NoTime, m.Monitored, m.Received != 0, m.Dup != telemetry.DupKey{}, m.ClockUnset, m.Derived, m.Reason != "",
		m.Backfill == telemetry.BackfillQuiet, m.Backfill == telemetry.BackfillNotify, m.Refill,
	} {
		if set {
			p.flags |= 1 << bit
		}
	}
	return p
}

func (p properties) has(flag uint32) bool { return p.flags&flag != 0 }

func (p properties) apply(m *Message) {
	m.Epoch, m.Nulls = p.epoch, p.nulls
	m.Refill = p.has(flagRefill)
	m.NoTime, m.Monitored, m.ClockUnset, m.Derived = p.has(flagNoTime), p.has(flagMonitored), p.has(flagClockUnset), p.has(flagDerived)
	if p.has(flagQuiet) {
		m.Backfill = telemetry.BackfillQuiet
	} else if p.has(flagNotify) {
		m.Backfill = telemetry.BackfillNotify
	}
}

// history is the state that encoder and decoder build alike from earlier messages.
type history struct {
	texts    []string
	devices  []deviceHistory
	values   []value
	series   map[seriesKey]uint32 // index in values
	previous int                  // device of the previous message
	bytes    int                  // estimate of the memory in use
}

type seriesKey struct{ device, name uint32 }

type sensor struct{ name, value uint32 } // indexes in texts and values

type deviceHistory struct {
	id                  string
	properties          properties
	time, interval, lag int64
	successor           int
	sensors             []sensor
	attributes          []telemetry.Attribute
}

// Estimates of the memory for each part of a history, including map entries.
const (
	deviceBytes    = 160
	textBytes      = 56
	seriesBytes    = 48
	attributeBytes = 32
)

func (h *history) reset() {
	clear(h.series)
	clear(h.texts)
	*h = history{texts: h.texts[:0], devices: h.devices[:0], values: h.values[:0], series: h.series}
}

// addDevice starts from the previous message, because the devices of a site tend to be alike.
func (h *history) addDevice(id string) int {
	d := deviceHistory{id: id}
	if len(h.devices) > 0 {
		p := &h.devices[h.previous]
		d.time, d.lag, d.properties = p.time, p.lag, p.properties
	}
	if n := len(h.devices); n < cap(h.devices) { // reuse the memory from before the last reset
		d.sensors = h.devices[:n+1][n].sensors[:0]
	}
	h.devices = append(h.devices, d)
	h.bytes += deviceBytes + len(id)
	return len(h.devices) - 1
}

func (h *history) addText(s string) uint32 {
	h.texts = append(h.texts, s)
	h.bytes += textBytes + len(s)
	return uint32(len(h.texts) - 1)
}

// visit makes a device the current one.
func (h *history) visit(device int) *deviceHistory {
	h.devices[h.previous].successor, h.previous = device, device
	return &h.devices[device]
}

// sensor returns a sensor of the current device.
func (h *history) sensor(name uint32) sensor {
	key := seriesKey{uint32(h.previous), name}
	i, ok := h.series[key]
	if !ok {
		if h.series == nil {
			h.series = map[seriesKey]uint32{}
		}
		i = uint32(len(h.values))
		h.series[key], h.values = i, append(h.values, value{})
		h.bytes += seriesBytes
	}
	return sensor{name, i}
}

func (h *history) resizeAttributes(d *deviceHistory, n int) {
	if n > cap(d.attributes) {
		h.bytes += (n - cap(d.attributes)) * attributeBytes
		d.attributes = make([]telemetry.Attribute, n)
	}
	d.attributes = d.attributes[:n]
}

func (d *deviceHistory) advance(time int64, first bool) {
	if !first {
		d.interval = time - d.time
	}
	d.time = time
}
