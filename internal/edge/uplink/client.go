package uplink

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"sync"
	"time"

	"github.com/eclipse/paho.golang/packets"

	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
)

const (
	// packetBytesMax bounds a packet from the cluster. The largest is a shadow's update/documents.
	packetBytesMax = 2 << 20
	// requestsMax is the most unacknowledged requests, unless the cluster allows fewer.
	requestsMax = 256
	// pingID is no packet identifier, so it can stand for the ping among the requests.
	pingID = 0
)

var (
	errTakenOver  = errors.New("another agent has connected as this site: give each gateway its own enrollment")
	errNoResponse = errors.New("no response")
)

// client is one MQTT connection, and implements edge.Link. Paho's client cannot pipeline publishes in order and report
// each acknowledgement, so only its codec is used.
type client struct {
	conn               net.Conn
	in                 *bufio.Reader
	keepAlive, timeout time.Duration
	sendBytesMax       int
	aliases            bool
	takesMapped        bool          // the node honors edgeprop.Mapped
	trustedUntil       time.Time     // the expiry of the cluster's certificate
	slots              chan struct{} // one for each unacknowledged request
	acksReady          chan struct{}

	writing sync.Mutex
	out     bytes.Buffer

	mu                  sync.Mutex
	requests            map[uint16]*request
	lastID              uint16
	lastRead, lastWrite time.Time
	acks                []uint16
}

type request struct {
	written time.Time // zero until then
	bytes   int       // of the payload
	result  chan error
}

// refusal is a negative acknowledgement.
type refusal struct {
	code   byte
	reason string
}

func (r *refusal) Error() string {
	return fmt.Sprintf("%v (0x%02X): %s", edge.ErrRefused, r.code, r.reason)
}
func (r *refusal) Unwrap() error { return edge.ErrRefused }

func refusalOf(code byte, properties *packets.Properties, fallback string) error {
	if code < packets.PubackUnspecifiedError {
		return nil
	}
	return &refusal{code, cmp.Or(properties.ReasonString, fallback)}
}

// handshake sends CONNECT and reads CONNACK. The caller closes conn to abort it.
func handshake(conn net.Conn, site string, cfg Config) (*client, error) {
	c := &client{
		conn: conn, keepAlive: cfg.KeepAlive.Duration, timeout: cfg.Timeout.Duration, sendBytesMax: math.MaxInt32,
		acksReady: make(chan struct{}, 1), requests: map[uint16]*request{},
	}
	c.in = bufio.NewReader(c)
	err := c.write(&packets.Connect{
		ProtocolName: "MQTT", ProtocolVersion: 5, ClientID: site, CleanStart: true, KeepAlive: uint16(math.Ceil(c.keepAlive.Seconds())),
		Properties: &packets.Properties{MaximumPacketSize: new(uint32(packetBytesMax))},
	})
	if err != nil {
		return nil, err
	}
	packet, err := packets.ReadPacket(c.in)
	if err != nil {
		return nil, fmt.Errorf("read CONNACK: %w", err)
	}
	ack, ok := packet.Content.(*packets.Connack)
	if !ok {
		return nil, fmt.Errorf("received %s instead of CONNACK", packet.PacketType())
	}
	c.adopt(ack.Properties)
	return c, refusalOf(ack.ReasonCode, ack.Properties, ack.Reason())
}

func (c *client) adopt(limits *packets.Properties) {
	if seconds := limits.ServerKeepAlive; seconds != nil && *seconds > 0 {
		c.keepAlive = time.Duration(*seconds) * time.Second
	}
	if size := limits.MaximumPacketSize; size != nil {
		c.sendBytesMax = int(min(*size, math.MaxInt32))
	}
	c.aliases = limits.TopicAliasMaximum != nil && *limits.TopicAliasMaximum > 0
	c.takesMapped = hasMappedMark(limits)
	slots := requestsMax
	if limits.ReceiveMaximum != nil {
		slots = min(slots, int(*limits.ReceiveMaximum))
	}
	c.slots = make(chan struct{}, slots)
}

// Read notes signs of life, even within a long packet.
func (c *client) Read(b []byte) (int, error) {
	n, err := c.conn.Read(b)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastRead = time.Now()
	return n, err
}

// write sends a packet as one TLS record.
func (c *client) write(packet io.WriterTo) error {
	c.writing.Lock()
	defer c.writing.Unlock()
	c.out.Reset()
	if _, err := packet.WriteTo(&c.out); err != nil {
		return err
	}
	if c.out.Len() > c.sendBytesMax {
		return &refusal{packets.DisconnectPacketTooLarge, fmt.Sprintf("the packet exceeds %d bytes", c.sendBytesMax)}
	}
	if _, err := c.conn.Write(c.out.Bytes()); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastWrite = time.Now()
	return nil
}

// begin sends a request after setting its identifier, or a ping if id is nil. The channel receives the outcome, unless
// the connection ends first.
func (c *client) begin(ctx context.Context, packet io.WriterTo, id *uint16) <-chan error {
	r, key := &request{result: make(chan error, 1)}, uint16(pingID)
	if p, ok := packet.(*packets.Publish); ok {
		r.bytes = len(p.Payload)
	}
	if id != nil {
		select {
		case c.slots <- struct{}{}:
		case <-ctx.Done():
			return r.result
		}
	}
	c.mu.Lock()
	for id != nil && (key == pingID || c.requests[key] != nil) {
		c.lastID++
		key, *id = c.lastID, c.lastID
	}
	c.requests[key] = r
	c.mu.Unlock()
	if err := c.write(packet); err != nil && id != nil { // a failed ping times out
		c.finish(key, err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	r.written = time.Now()
	return r.result
}

func (c *client) finish(id uint16, err error) {
	c.mu.Lock()
	r := c.requests[id]
	delete(c.requests, id)
	c.mu.Unlock()
	if r != nil && id != pingID {
		<-c.slots
		r.result <- err
	}
}

func await(ctx context.Context, result <-chan error) error {
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// read dispatches packets until the connection fails.
func (c *client) read(receive func(m *edge.Packet, ack func())) error {
	for {
		packet, err := packets.ReadPacket(c.in)
		if err == io.EOF {
			return errors.New("the connection was closed")
		} else if err != nil {
			return err
		}
		switch p := packet.Content.(type) {
		case *packets.Publish:
			id := p.PacketID
			receive(fromPublish(p), func() { c.acknowledge(id) })
		case *packets.Puback:
			c.finish(p.PacketID, refusalOf(p.ReasonCode, p.Properties, p.Reason()))
		case *packets.Suback:
			c.finish(p.PacketID, refusalOf(cmp.Or(p.Reasons...), p.Properties, p.Reason(0)))
		case *packets.Unsuback:
			c.finish(p.PacketID, nil)
		case *packets.Pingresp:
			c.finish(pingID, nil)
		case *packets.Disconnect:
			if p.ReasonCode == packets.DisconnectSessionTakenOver {
				return errTakenOver
			}
			return fmt.Errorf("disconnected by the cluster: %s", cmp.Or(p.Properties.ReasonString, p.Reason()))
		}
	}
}

func (c *client) acknowledge(id uint16) {
	if id == 0 { // QoS 0
		return
	}
	c.mu.Lock()
	c.acks = append(c.acks, id)
	c.mu.Unlock()
	select {
	case c.acksReady <- struct{}{}:
	default:
	}
}

// maintain sends acknowledgements and pings, and fails when the link is silently dead.
func (c *client) maintain(ctx context.Context) error {
	ticker := time.NewTicker(min(c.keepAlive, c.timeout) / 8)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		case <-c.acksReady:
		}
		acks, ping, dead := c.duties()
		if dead {
			return fmt.Errorf("%w for %v", errNoResponse, c.timeout)
		}
		for _, id := range acks {
			if err := c.write(&packets.Puback{PacketID: id, Properties: &packets.Properties{}}); err != nil {
				return err
			}
		}
		if ping {
			c.begin(ctx, &packets.Pingreq{}, nil)
		}
	}
}

func (c *client) duties() (acks []uint16, ping, dead bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	timeout := c.timeout
	for _, r := range c.requests { // a forwarded publish is not split into frames, and can take minutes on a slow link
		timeout += time.Duration(max(r.bytes-edgeproto.FrameBytes, 0)) * time.Second / rateLimitMin
	}
	for _, r := range c.requests {
		dead = dead || !r.written.IsZero() && min(time.Since(r.written), time.Since(c.lastRead)) > timeout
	}
	acks, c.acks = c.acks, nil
	return acks, c.requests[pingID] == nil && time.Since(c.lastWrite) >= c.keepAlive, dead
}
