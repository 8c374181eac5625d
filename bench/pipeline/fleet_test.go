package pipeline

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/bench/mqtt"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

const (
	connections = 2000
	inFlightMax = 20 // as in Paho
	retryEvery  = 500 * time.Millisecond
)

// fleet publishes native payloads with four readings, and a signal strength that changes in nearly every message.
type fleet struct {
	devices int
	rate    float64
	extra   int // further readings
	brokers []string
}

// run returns the sorted latencies of all messages when they are acknowledged. Latency counts from the scheduled time.
func (f *fleet) run(ctx context.Context, duration time.Duration) ([]time.Duration, error) {
	all := make([]*connection, min(connections, f.devices))
	for i := range all {
		all[i] = &connection{id: fmt.Sprint("load-", i), brokers: f.brokers, next: i, queue: make(chan message, inFlightMax-1)}
		if err := all[i].connect(ctx); err != nil {
			return nil, err
		}
	}
	errs := make([]error, len(all))
	var readers sync.WaitGroup
	for i, c := range all {
		readers.Go(func() { errs[i] = c.readAcknowledgements(ctx) })
	}
	start := time.Now()
	for n := 0; n < int(f.rate*duration.Seconds()) && ctx.Err() == nil; n++ {
		due := start.Add(time.Duration(float64(n) / f.rate * float64(time.Second)))
		time.Sleep(time.Until(due))
		device := n % f.devices
		all[device%len(all)].publish(ctx, newMessage(device, due, f.extra))
	}
	for _, c := range all {
		close(c.queue)
	}
	readers.Wait()
	var latencies []time.Duration
	for _, c := range all {
		latencies = append(latencies, c.latencies...)
	}
	slices.Sort(latencies)
	return latencies, errors.Join(errs...)
}

func deviceID(device int) string { return fmt.Sprintf("sensor-%07d", device) }

type message struct {
	id      uint16
	due     time.Time
	topic   string
	payload []byte
}

func newMessage(device int, due time.Time, extra int) message {
	var further []byte
	for i := range extra {
		further = fmt.Appendf(further, `,"v%d":%.2f`, i, 100*rand.Float64())
	}
	const format = `{"device_id":%q,"timestamp":%q,"sensors":{"temperature":%.2f,"humidity":%.2f,"pressure":%.2f,"battery":%.1f%s},` +
		`"metadata":{"firmware_version":"1.2.3","signal_strength":%d}}`
	id := deviceID(device)
	payload := fmt.Appendf(nil, format, id, due.UTC().Format("2006-01-02T15:04:05.000000Z"),
		20+10*rand.Float64(), 40+20*rand.Float64(), 1000+20*rand.Float64(), 80+20*rand.Float64(), further, -80+rand.IntN(41))
	return message{due: due, topic: "devices/" + id + "/telemetry", payload: payload}
}

// connection is a client that reconnects after an error, and then sends its unacknowledged messages again.
type connection struct {
	id      string
	brokers []string
	queue   chan message // bounds the messages in flight

	next      int // index of the next broker
	reader    *bufio.Reader
	latencies []time.Duration

	mu       sync.Mutex
	socket   net.Conn
	packetID uint16
	inFlight []message
}

func (c *connection) connect(ctx context.Context) error {
	for {
		err := c.dial(ctx, c.brokers[c.next%len(c.brokers)])
		c.next++
		if err == nil {
			return nil
		}
		if retry.Sleep(ctx, retry.Jitter(retryEvery)) != nil {
			return fmt.Errorf("connect %s: %w", c.id, err)
		}
	}
}

func (c *connection) dial(ctx context.Context, address string) error {
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = socket.Close() })
	if _, err := mqtt.V311.Request(socket, mqtt.V311.Connect(mqtt.Options{ClientID: c.id, Clean: true}), mqtt.Connack); err != nil {
		return errors.Join(err, socket.Close())
	}
	c.reader = bufio.NewReaderSize(socket, 256)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.socket = socket
	for _, m := range c.inFlight {
		c.write(m, true)
	}
	return nil
}

// write leaves errors to the reader, which gets one too.
func (c *connection) write(m message, dup bool) {
	_, _ = c.socket.Write(mqtt.V311.AppendPublish(nil, m.id, m.topic, m.payload, dup))
}

func (c *connection) publish(ctx context.Context, m message) {
	select {
	case c.queue <- m:
	case <-ctx.Done():
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.packetID = c.packetID%65535 + 1
	m.id = c.packetID
	c.inFlight = append(c.inFlight, m)
	c.write(m, false)
}

func (c *connection) readAcknowledgements(ctx context.Context) error {
	for m := range c.queue {
		for {
			packet, err := mqtt.V311.Read(c.reader)
			if err == nil {
				if err := c.acknowledge(packet); err != nil {
					return err
				}
				break
			}
			_ = c.socket.Close()
			if err := c.connect(ctx); err != nil {
				return err
			}
		}
		c.latencies = append(c.latencies, time.Since(m.due))
	}
	return c.socket.Close()
}

func (c *connection) acknowledge(packet mqtt.Packet) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if packet.Type != mqtt.Puback || len(c.inFlight) == 0 || packet.ID != c.inFlight[0].id {
		return fmt.Errorf("%s: unexpected packet %+v", c.id, packet)
	}
	c.inFlight = c.inFlight[1:]
	return nil
}
