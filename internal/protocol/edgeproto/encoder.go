package edgeproto

import (
	"bytes"
	"slices"
	"strings"

	"github.com/klauspost/compress/flate"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/telemetry"
)

// A batch is full at the first of these sizes. Larger ones compress no better, and cost more if a record is damaged.
const (
	BatchMessages = 2048
	batchValues   = 32 << 10 // readings and attributes
	batchBytes    = 64 << 10
)

// historyBytes is the size at which an Encoder starts a new history: about 2,500 devices with four sensors.
const historyBytes = 1 << 20

// deflateBytesMin is the smallest body that can pay for a Huffman table.
const deflateBytesMin = 160

// The first byte of a batch has these flags, and the Version in its high four bits.
const (
	batchContinues = 1 << iota // it depends on the preceding batch
	batchDeflated
	batchVersionShift = 4
)

// Encoder writes messages as differences from earlier ones. The zero value is ready to use.
type Encoder struct {
	history
	textIndex   map[string]uint32
	deviceIndex map[string]int
	continues   bool
	frames      uint8 // number of the latest one

	body             []byte
	messages, fields int
}

// Reset discards the current batch and the history, so that the next batch can be decoded by itself.
func (e *Encoder) Reset() {
	e.reset()
	clear(e.textIndex)
	clear(e.deviceIndex)
	e.continues, e.body, e.messages, e.fields = false, e.body[:0], 0, 0
}

// Len returns the number of messages in the current batch.
func (e *Encoder) Len() int { return e.messages }

// Full reports whether the current batch must be finished before the next Add.
func (e *Encoder) Full() bool {
	return e.messages >= BatchMessages || e.fields >= batchValues || len(e.body) >= batchBytes
}

// Add appends a message to the current batch. It keeps no reference to m.
func (e *Encoder) Add(m *Message) {
	d, reference := e.device(m.Device)
	head, p := reference<<headBits, propertiesOf(m)
	if p != d.properties {
		head |= headProperties
	}
	if !slices.EqualFunc(d.sensors, m.Readings, func(s sensor, r telemetry.Reading) bool { return e.texts[s.name] == r.Sensor }) {
		head |= headSensors
	}
	if !slices.Equal(d.attributes, m.Attributes) {
		head |= headAttributes
	}
	e.uint(head)
	if reference == deviceNew {
		e.body = wire.AppendString(e.body, m.Device)
	}
	d.properties = p
	e.changes(head, d, m)
	e.body = appendTime(e.body, m.Time-d.time-d.interval)
	d.advance(m.Time, reference == deviceNew)
	e.extras(d, m)
	for i, s := range d.sensors {
		e.body = e.values[s.value].append(e.body, valueOf(m.Readings[i].Value))
	}
	e.messages++
	e.fields += len(m.Readings) + len(m.Attributes)
}

func (e *Encoder) uint(n int) { e.body = wire.AppendUint(e.body, uint64(n)) }

func (e *Encoder) device(id string) (d *deviceHistory, reference int) {
	if len(e.devices) > 0 {
		if next := e.devices[e.previous].successor; e.devices[next].id == id {
			return e.visit(next), devicePredicted
		}
	}
	if i, ok := e.deviceIndex[id]; ok {
		return e.visit(i), deviceFirst + i
	}
	if e.deviceIndex == nil {
		e.deviceIndex, e.textIndex = map[string]int{}, map[string]uint32{}
	}
	id = strings.Clone(id)
	e.deviceIndex[id] = e.addDevice(id)
	return e.visit(len(e.devices) - 1), deviceNew
}

// text writes a reference to s, or s itself on first use.
func (e *Encoder) text(s string) uint32 {
	if i, ok := e.textIndex[s]; ok {
		e.uint(int(i) << 1)
		return i
	}
	e.uint(len(s)<<1 | 1)
	e.body = append(e.body, s...)
	i := e.addText(strings.Clone(s))
	e.textIndex[e.texts[i]] = i
	return i
}

func (e *Encoder) changes(head int, d *deviceHistory, m *Message) {
	if head&headProperties != 0 {
		for _, n := range [...]uint32{d.properties.flags, d.properties.epoch, d.properties.nulls} {
			e.body = wire.AppendUint(e.body, uint64(n))
		}
	}
	if head&headSensors != 0 {
		e.uint(len(m.Readings))
		d.sensors = slices.Grow(d.sensors[:0], len(m.Readings))
		for _, r := range m.Readings {
			d.sensors = append(d.sensors, e.sensor(e.text(r.Sensor)))
		}
	}
	if head&headAttributes != 0 {
		e.uint(len(m.Attributes))
		e.resizeAttributes(d, len(m.Attributes))
		for i, a := range m.Attributes {
			key, text := e.text(a.Key), e.text(a.Value)
			d.attributes[i] = telemetry.Attribute{Key: e.texts[key], Value: e.texts[text]}
		}
	}
}

func (e *Encoder) extras(d *deviceHistory, m *Message) {
	if d.properties.has(flagReceived) {
		e.body = appendTime(e.body, m.Received-m.Time-d.lag)
		d.lag = m.Received - m.Time
	}
	if d.properties.has(flagDup) {
		e.body = append(e.body, m.Dup[:]...)
	}
	if d.properties.has(flagQuarantined) {
		e.text(m.Reason)
		e.text(m.Topic)
		e.body = wire.AppendString(e.body, m.Payload)
	}
}

// Finish appends the current batch to dst. The next batch continues its history, unless Reset is called.
func (e *Encoder) Finish(dst []byte) []byte {
	flags := byte(Version << batchVersionShift)
	if e.continues {
		flags |= batchContinues
	}
	dst = appendBody(dst, flags, e.body)
	e.continues, e.body, e.messages, e.fields = true, e.body[:0], 0, 0
	if e.bytes > historyBytes {
		e.Reset()
	}
	return dst
}

func appendBody(dst []byte, flags byte, body []byte) []byte {
	if len(body) >= deflateBytesMin {
		out := bytes.NewBuffer(append(dst, flags|batchDeflated))
		if flate.StatelessDeflate(out, body, true, nil) == nil && out.Len()-len(dst) <= len(body) {
			return out.Bytes()
		}
	}
	return append(append(dst, flags), body...)
}
