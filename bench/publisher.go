package bench

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"strconv"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/sluice-iot/sluice/bench/mqtt"
	mqttpublisher "github.com/sluice-iot/sluice/internal/protocol/publisher"
)

// Publisher is a minimal MQTT 3.1.1 connection: it frames QoS 1 publishes and
// reads acks, many of each per system call, so that the generator costs little
// beside what it measures.
type Publisher struct {
	net.Conn
	Reader  *bufio.Reader
	lastAck time.Time
}

// DialMax bounds a connection attempt and a subscription.
const DialMax = 10 * time.Second

// Dial connects a publisher.
func Dial(ctx context.Context, addr, client string) (*Publisher, error) {
	return Login{}.dial(ctx, addr, client)
}

func (l Login) open(ctx context.Context, d *net.Dialer, addr string) (net.Conn, error) {
	return mqttpublisher.Login(l).Dial(ctx, d, addr)
}

func (l Login) dial(ctx context.Context, addr, client string) (*Publisher, error) {
	d := net.Dialer{Timeout: DialMax}
	nc, err := l.open(ctx, &d, addr)
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", addr, err)
	}
	p := &Publisher{Conn: nc, Reader: bufio.NewReaderSize(nc, 4096)}
	deadline := time.Now().Add(DialMax)
	if d, ok := ctx.Deadline(); ok && d.Before(deadline) {
		deadline = d
	}
	if err := nc.SetDeadline(deadline); err != nil {
		return nil, errors.Join(err, nc.Close())
	}
	hello := mqtt.V311.Connect(mqtt.Options{ClientID: client, Clean: true, Username: l.Username, Password: l.Password})
	if _, err := mqtt.V311.Request(nc, hello, mqtt.Connack); err != nil {
		return nil, errors.Join(fmt.Errorf("connect to %s: %w", addr, err), nc.Close())
	}
	return p, nc.SetDeadline(time.Time{})
}

// Stop closes the connection.
func (p *Publisher) Stop() { _ = p.Close() } // the broker has answered all that matters

// ReadAck waits for the next PUBACK and returns its packet id.
func (p *Publisher) ReadAck() (uint16, error) {
	var b [mqtt.PubackBytes]byte
	if _, err := io.ReadFull(p.Reader, b[:]); err != nil {
		return 0, err
	}
	id, ok := mqtt.ParsePuback(b[:])
	if !ok {
		return 0, fmt.Errorf("got packet type %d with %d bytes, want PUBACK", b[0]>>4, b[1])
	}
	return id, nil
}

// runner drives one connection.
type runner struct {
	load             *Load
	conn             *Publisher
	index            int
	start            time.Time
	hist             *hdrhistogram.Histogram
	published, acked uint64

	buf     []byte
	payload []byte
	sent    []sent // by packet id
}

type sent struct {
	device int
	seq    uint64
	at     time.Time // intended
}

func (r *runner) run(ctx context.Context) error {
	r.sent = make([]sent, r.load.Window)
	stop := context.AfterFunc(ctx, func() { r.conn.Stop() })
	defer stop()
	var err error
	if r.load.Rate > 0 {
		err = r.open(ctx)
	} else {
		err = r.closed()
	}
	if err != nil && !errors.Is(err, net.ErrClosed) {
		return fmt.Errorf("connection %d: %w", r.index, err)
	}
	return nil
}

// closed keeps the window full.
func (r *runner) closed() error {
	end, most := r.start.Add(r.load.Duration), r.load.Most
	if most == 0 {
		most = math.MaxUint64
	}
	for {
		now := time.Now()
		if now.Before(end) && r.published < most {
			for r.published-r.acked < uint64(r.load.Window) && r.published < most {
				r.add(now)
			}
			if err := r.flush(); err != nil {
				return err
			}
		}
		if r.published == r.acked {
			return nil
		}
		if err := r.acks(); err != nil {
			return err
		}
	}
}

// acks waits for one ack and takes what else has arrived already.
func (r *runner) acks() error {
	for {
		id, err := r.conn.ReadAck()
		if err != nil {
			return err
		}
		r.settle(id)
		if r.conn.Reader.Buffered() < 4 {
			return nil
		}
	}
}

func (r *runner) settle(id uint16) {
	s := r.sent[int(id-1)%len(r.sent)]
	now := time.Now()
	r.conn.lastAck = now
	r.acked++
	// A value beyond the histogram's end is recorded at its end.
	_ = r.hist.RecordValue(min(now.Sub(s.at).Microseconds(), LatencyMaxMicros))
	if r.load.Latency != nil {
		r.load.Latency(now.Sub(s.at))
	}
	if r.load.Arrived != nil {
		r.load.Arrived(r.device(s.device), s.at)
	}
	if r.load.Acked != nil {
		r.load.Acked(r.device(s.device), s.seq)
	}
}

// Open sends at the intended times whatever the acks do; latency counts from
// the intended time, so that a stall is not hidden by the sender's own wait.
func (r *runner) open(ctx context.Context) error {
	every := time.Duration(float64(time.Second) * float64(r.load.Connections) / r.load.Rate)
	next := r.start.Add(every * time.Duration(r.index) / time.Duration(r.load.Connections))
	end := r.start.Add(r.load.Duration)
	// A publish has its place in the window from before it is made until its ack is counted.
	places, written := make(chan struct{}, r.load.Window), make(chan struct{}, r.load.Window)
	done := make(chan struct{})
	var reading, writing error
	go func() {
		defer close(done)
		for range written {
			var id uint16
			if id, reading = r.conn.ReadAck(); reading != nil {
				return
			}
			r.settle(id)
			<-places
		}
	}()
	for ; next.Before(end) && ctx.Err() == nil && writing == nil; next = next.Add(every) {
		time.Sleep(time.Until(next))
		select {
		case places <- struct{}{}: // blocks while the window is full: the wait counts as latency
		case <-done:
			return reading
		}
		r.add(next)
		written <- struct{}{}
		writing = r.flush()
	}
	close(written)
	<-done
	return cmp.Or(writing, reading)
}

func (r *runner) device(n int) string { return r.load.device(r.index, n) }

// add appends one publish to the buffer.
func (r *runner) add(at time.Time) {
	slot := int(r.published) % len(r.sent)
	dev := int(r.published) % r.load.Devices
	r.sent[slot] = sent{device: dev, seq: r.published, at: at}
	if r.load.Source != nil {
		r.payload = r.load.Source.AppendMessage(r.payload[:0], r.index*r.load.Devices+dev, at)
	} else if r.load.Present {
		r.payload = appendMessageAt(r.payload[:0], r.device(dev), r.published+r.load.Seed, at)
	} else {
		r.payload = r.appendPayload(r.payload[:0], dev, r.published)
	}
	if r.load.Sent != nil {
		r.load.Sent(r.device(dev), at)
	}
	r.buf = appendPublish(r.buf, uint16(slot+1), r.device(dev), r.payload)
	r.published++
}

func (r *runner) flush() error {
	if len(r.buf) == 0 {
		return nil
	}
	_, err := r.conn.Write(r.buf)
	r.buf = r.buf[:0]
	return err
}

func appendPublish(b []byte, id uint16, device string, payload []byte) []byte {
	return mqtt.V311.AppendPublish(b, id, "devices/"+device+"/telemetry", payload, false)
}

// Epoch is the device time of sequence number 0 where nothing else is said (Load.At);
// message n is n milliseconds later, so that stored rows can be compared with what was acknowledged.
var Epoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func (r *runner) appendPayload(b []byte, dev int, seq uint64) []byte {
	if r.load.Readings == 1 {
		return appendMessageAt(b, r.device(dev), seq+r.load.Seed, r.load.At(seq))
	}
	b = append(b, '[')
	for i := range uint64(r.load.Readings) {
		if i > 0 {
			b = append(b, ',')
		}
		n := seq*uint64(r.load.Readings) + i
		b = appendMessageAt(b, r.device(dev), n+r.load.Seed, r.load.At(n))
	}
	return append(b, ']')
}

// The values of message seq, as tenths and hundredths.
func values(seq uint64) (temperature, humidity, pressure, battery float64) {
	return 20 + float64(seq*7919%1000)/100, 40 + float64(seq*104729%200)/10, 1000 + float64(seq*1299709%300)/10, 90 - float64(seq%100)/10
}

// appendMessage writes a message of about 200 bytes in the documented shape,
// with values that follow from the sequence number.
func appendMessage(b []byte, device string, seq uint64) []byte {
	return appendMessageAt(b, device, seq, Epoch.Add(time.Duration(seq)*time.Millisecond))
}

func appendMessageAt(b []byte, device string, seq uint64, at time.Time) []byte {
	t, h, p, bat := values(seq)
	b = append(b, `{"device_id":"`...)
	b = append(b, device...)
	b = append(b, `","timestamp":"`...)
	b = at.UTC().AppendFormat(b, "2006-01-02T15:04:05.000000")
	b = append(b, `","sensors":{"temperature":`...)
	b = strconv.AppendFloat(b, t, 'f', 2, 64)
	b = append(b, `,"humidity":`...)
	b = strconv.AppendFloat(b, h, 'f', 1, 64)
	b = append(b, `,"pressure":`...)
	b = strconv.AppendFloat(b, p, 'f', 1, 64)
	b = append(b, `,"battery":`...)
	b = strconv.AppendFloat(b, bat, 'f', 1, 64)
	b = append(b, `},"metadata":{"firmware_version":"1.2.3","signal_strength":-`...)
	b = strconv.AppendUint(b, 50+seq*31%40, 10)
	return append(b, `}}`...)
}

// expected is what a reader of message seq must find: the nearest float64 to
// the digits that were sent.
func expected(seq uint64) map[string]float64 {
	t, h, p, bat := values(seq)
	digits := func(v float64, n int) float64 {
		f, err := strconv.ParseFloat(strconv.FormatFloat(v, 'f', n, 64), 64)
		if err != nil {
			panic(err) // FormatFloat writes what ParseFloat reads
		}
		return f
	}
	return map[string]float64{"temperature": digits(t, 2), "humidity": digits(h, 1), "pressure": digits(p, 1), "battery": digits(bat, 1)}
}
