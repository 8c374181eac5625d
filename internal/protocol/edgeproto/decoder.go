package edgeproto

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/klauspost/compress/flate"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/telemetry"
)

// ErrInvalid is wrapped by all decoding errors.
var ErrInvalid = errors.New("invalid batch")

// Limits of a Decoder. They allow for a full batch plus the largest message.
const (
	bodyBytesMax    = 2*batchBytes + telemetry.PayloadBytesMax
	valuesMax       = 2 * batchValues
	historyBytesMax = 8 * historyBytes
)

// Decoder reads the batches of one Encoder in order. The zero value is ready to use.
type Decoder struct {
	history
	started bool
	message Message
}

type inflater struct {
	reader io.Reader
	body   bytes.Buffer
}

var inflaters = sync.Pool{New: func() any { return &inflater{reader: flate.NewReader(nil)} }}

func (f *inflater) inflate(data []byte) ([]byte, error) {
	f.body.Reset()
	if err := f.reader.(flate.Resetter).Reset(bytes.NewReader(data), nil); err != nil {
		return nil, err
	}
	_, err := f.body.ReadFrom(io.LimitReader(f.reader, bodyBytesMax+1))
	return f.body.Bytes(), err
}

// Decode calls yield for each message of a batch. yield may modify the message and keep its strings, but not its slices.
// Numbers are finite and counts are within the limits of package telemetry; names and times are not validated. After
// an error, some messages may have been yielded.
func (d *Decoder) Decode(batch []byte, yield func(*Message)) (err error) {
	defer func() { d.started = err == nil }()
	switch {
	case len(batch) == 0:
		return fmt.Errorf("%w: it is empty", ErrInvalid)
	case batch[0]>>batchVersionShift != Version:
		return fmt.Errorf("%w: it has version %d, but this program reads version %d", ErrInvalid, batch[0]>>batchVersionShift, Version)
	case batch[0]&batchContinues == 0:
		d.reset()
	case !d.started:
		return fmt.Errorf("%w: the preceding batch is missing", ErrInvalid)
	}
	body := batch[1:]
	if batch[0]&batchDeflated != 0 {
		f := inflaters.Get().(*inflater)
		defer inflaters.Put(f)
		if body, err = f.inflate(body); err != nil {
			return fmt.Errorf("%w: %w", ErrInvalid, err)
		}
	}
	r := wire.NewReader(body)
	for n, fields := 1, 0; r.Len() > 0; n++ {
		m := d.read(r)
		if r.Err() != nil {
			return fmt.Errorf("%w: message %d is malformed", ErrInvalid, n)
		}
		fields += len(m.Readings) + len(m.Attributes)
		if n > BatchMessages || fields > valuesMax || len(body) > bodyBytesMax || d.bytes > historyBytesMax {
			return fmt.Errorf("%w: it exceeds a size limit", ErrInvalid)
		}
		yield(m)
	}
	return nil
}

func (d *Decoder) read(r *wire.Reader) *Message {
	head := r.Uint()
	device := d.device(r, head>>headBits)
	if device == nil {
		r.Fail()
		return nil
	}
	if d.changes(r, head, device); r.Err() != nil {
		return nil
	}
	device.advance(device.time+device.interval+readTime(r), head>>headBits == deviceNew)
	m := &d.message
	m.Message = telemetry.Message{
		Device: device.id, Time: device.time, Readings: m.Readings[:0], Attributes: append(m.Attributes[:0], device.attributes...),
	}
	device.properties.apply(m)
	d.extras(r, device, m)
	for _, s := range device.sensors {
		m.Readings = append(m.Readings, telemetry.Reading{Sensor: d.texts[s.name], Value: d.values[s.value].read(r)})
	}
	return m
}

func (d *Decoder) device(r *wire.Reader, reference uint64) *deviceHistory {
	switch {
	case reference == deviceNew:
		return d.visit(d.addDevice(r.String()))
	case reference == devicePredicted && len(d.devices) > 0:
		return d.visit(d.devices[d.previous].successor)
	case reference >= deviceFirst && reference-deviceFirst < uint64(len(d.devices)):
		return d.visit(int(reference - deviceFirst))
	}
	return nil
}

func (d *Decoder) text(r *wire.Reader) (index uint32, text string) {
	token := r.Uint()
	switch n := token >> 1; {
	case token&1 == 0 && n < uint64(len(d.texts)):
		return uint32(n), d.texts[n]
	case token&1 == 1 && n <= uint64(r.Len()):
		text = string(r.Bytes(int(n)))
		return d.addText(text), text
	}
	r.Fail()
	return 0, ""
}

func readBounded(r *wire.Reader, limit int) int {
	n := r.Uint()
	if n > uint64(limit) {
		r.Fail()
		return 0
	}
	return int(n)
}

func (d *Decoder) changes(r *wire.Reader, head uint64, device *deviceHistory) {
	if head&headProperties != 0 {
		device.properties = properties{uint32(readBounded(r, flagsEnd-1)), uint32(r.Uint()), uint32(r.Uint())}
	}
	if head&headSensors != 0 {
		device.sensors = device.sensors[:0]
		for range readBounded(r, telemetry.SensorsMax) {
			name, _ := d.text(r)
			device.sensors = append(device.sensors, d.sensor(name))
		}
	}
	if head&headAttributes != 0 {
		d.resizeAttributes(device, readBounded(r, telemetry.AttributesMax))
		for i := range device.attributes {
			_, device.attributes[i].Key = d.text(r)
			_, device.attributes[i].Value = d.text(r)
		}
	}
}

func (d *Decoder) extras(r *wire.Reader, device *deviceHistory, m *Message) {
	if device.properties.has(flagReceived) {
		device.lag += readTime(r)
		m.Received = m.Time + device.lag
	}
	if device.properties.has(flagDup) {
		copy(m.Dup[:], r.Bytes(len(m.Dup)))
	}
	if device.properties.has(flagQuarantined) {
		_, m.Reason = d.text(r)
		_, m.Topic = d.text(r)
		m.Payload = r.Blob()
	}
}
