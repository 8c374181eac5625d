package connectors

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/eclipse/paho.golang/packets"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/protocol/mqttingest"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	filtersMax = 64
	// mqttWindow is the receive maximum. It covers three seconds at 5,000 messages/s, and is far from a wrap of the packet IDs.
	mqttWindow = 16384
	// sessionExpiry is how long the other broker keeps the subscriptions of a source that is down or deleted.
	sessionExpiry = 7 * 24 * time.Hour
	// keepAlive exceeds batchTimeout, during which a source sends nothing.
	keepAlive = 60 * time.Second

	mqttBufferBytes = 64 << 10
	// mqttPacketBytesMax leaves a truncated payload too large to be read. It is not announced, because the broker would then
	// drop larger messages silently.
	mqttPacketBytesMax = telemetry.PayloadBytesMax + 1<<20
	// mqttFailure is the lowest reason code that reports an error.
	mqttFailure = 0x80
)

func (d *definition) validateMQTT(p *problems) {
	p.check(d.direction == v1.ConnectorSource, "mqtt applies only to sources: to send messages to another broker, let it bridge to the cluster")
	p.check(d.Topic+d.SASL+d.Stream+d.Subject+d.Domain+d.Credentials+d.Token+d.MappingTopic == "",
		"topic, sasl, stream, subject, domain, credentials, token and mapping_topic do not apply to MQTT: select topics with filters")
	p.check(d.Group == "" || validTopic().MatchString(d.Group), "group %.80q must have 1 to 249 letters, digits, ., - or _", d.Group)
	if len(d.Filters) > filtersMax {
		p.check(false, "filters must have at most %d elements", filtersMax)
		return
	}
	for i, filter := range d.Filters {
		p.check(mqttingest.ValidFilter(filter) && !strings.HasPrefix(filter, "$share/"), "filter %.80q must be an MQTT topic filter, and not a shared one", filter)
		for _, other := range d.Filters[:i] {
			p.check(!filtersOverlap(filter, other), "filters %.80q and %.80q overlap, so messages could be stored twice", other, filter)
		}
	}
}

// filtersOverlap reports whether some topic matches both filters.
func filtersOverlap(first, second string) bool {
	if strings.HasPrefix(first, "$") != strings.HasPrefix(second, "$") {
		return false
	}
	a := strings.Split(first, "/")
	b := strings.Split(second, "/")
	if len(a) > len(b) {
		a, b = b, a
	}
	for i := range a {
		if a[i] == "#" || b[i] == "#" {
			return true
		}
		if a[i] != b[i] && a[i] != "+" && b[i] != "+" {
			return false
		}
	}
	return len(a) == len(b) || b[len(a)] == "#"
}

func (d *definition) filters() []string {
	if len(d.Filters) == 0 {
		return []string{"#"}
	}
	return d.Filters
}

// mqttConn is an MQTT 5 connection that only receives. It uses Paho's packets, because Paho's client sends manual
// acknowledgements from a timer, one system call each. One goroutine may receive while another sends.
type mqttConn struct {
	net.Conn
	in *bufio.Reader
}

// dialMQTT connects to the first server that accepts the session. clean discards the session that the server has.
func dialMQTT(ctx context.Context, d *definition, clean bool) (*mqttConn, *packets.Connack, error) {
	var errs []error
	for _, server := range d.Servers {
		conn, connack, err := connectMQTT(ctx, d, server, clean)
		if err == nil {
			return conn, connack, nil
		}
		errs = append(errs, fmt.Errorf("connect to %s: %w", server, err))
	}
	return nil, nil, errors.Join(errs...)
}

func connectMQTT(ctx context.Context, d *definition, server string, clean bool) (*mqttConn, *packets.Connack, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	cfg, err := d.tlsConfig()
	if err != nil {
		return nil, nil, err
	}
	dial := new(net.Dialer).DialContext
	if cfg != nil {
		dial = (&tls.Dialer{Config: cfg}).DialContext
	}
	socket, err := dial(ctx, "tcp", server)
	if err != nil {
		return nil, nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = socket.Close() })
	conn := &mqttConn{Conn: socket, in: bufio.NewReaderSize(socket, mqttBufferBytes)}
	connack, err := conn.logIn(d, clean)
	if !stop() {
		err = fmt.Errorf("no answer to CONNECT: %w", ctx.Err())
	}
	if err != nil {
		_ = socket.Close()
		return nil, nil, err
	}
	return conn, connack, nil
}

func (c *mqttConn) logIn(d *definition, clean bool) (*packets.Connack, error) {
	err := c.send(&packets.Connect{
		ProtocolName: "MQTT", ProtocolVersion: 5, ClientID: d.group(), CleanStart: clean, KeepAlive: uint16(keepAlive / time.Second),
		UsernameFlag: d.User != "", Username: d.User, PasswordFlag: d.Password != "", Password: []byte(d.Password),
		Properties: &packets.Properties{SessionExpiryInterval: new(uint32(sessionExpiry / time.Second)), ReceiveMaximum: new(uint16(mqttWindow))},
	})
	if err != nil {
		return nil, err
	}
	packet, err := c.receive()
	if err != nil {
		return nil, fmt.Errorf("%w: check that the port speaks MQTT 5, and whether it needs TLS or a client certificate", err)
	}
	connack, ok := packet.Content.(*packets.Connack)
	switch {
	case !ok:
		return nil, fmt.Errorf("the broker answered CONNECT with %s", packet.PacketType())
	case connack.ReasonCode >= mqttFailure:
		return nil, fmt.Errorf("the broker refused the login with 0x%02X: %s", connack.ReasonCode, connack.Reason())
	case connack.ReasonCode != 0:
		return nil, errors.New("the broker does not support MQTT 5: let it bridge to the cluster instead")
	}
	return connack, nil
}

// send writes packets with one system call.
func (c *mqttConn) send(list ...io.WriterTo) error {
	var out bytes.Buffer
	for _, packet := range list {
		if _, err := packet.WriteTo(&out); err != nil {
			return err
		}
	}
	if err := c.SetWriteDeadline(time.Now().Add(requestTimeout)); err != nil {
		return err
	}
	_, err := c.Write(out.Bytes())
	return err
}

// receive survives the malformed packets on which Paho's decoder panics. It truncates a PUBLISH at mqttPacketBytesMax.
func (c *mqttConn) receive() (packet *packets.ControlPacket, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("malformed packet: %v", cause)
		}
	}()
	length, headerBytes, err := c.peekPublish()
	if err != nil {
		return nil, err
	}
	if length <= mqttPacketBytesMax {
		return packets.ReadPacket(c.in)
	}
	header, _ := c.in.Peek(1) // peekPublish has read it
	header = binary.AppendUvarint([]byte{header[0]}, mqttPacketBytesMax)
	if _, err := c.in.Discard(headerBytes); err != nil {
		return nil, err
	}
	if packet, err = packets.ReadPacket(io.MultiReader(bytes.NewReader(header), c.in)); err != nil {
		return nil, err
	}
	_, err = c.in.Discard(int(length - mqttPacketBytesMax))
	return packet, err
}

// peekPublish returns the remaining length of the next packet and the size of its fixed header, or zeros if it is no PUBLISH.
func (c *mqttConn) peekPublish() (length uint64, headerBytes int, err error) {
	const headerBytesMax = 5
	for size := 2; size <= headerBytesMax; size++ {
		header, err := c.in.Peek(size)
		if err != nil || header[0]>>4 != packets.PUBLISH {
			return 0, 0, err
		}
		if length, n := binary.Uvarint(header[1:]); n > 0 {
			return length, size, nil
		}
	}
	return 0, 0, errors.New("malformed packet: invalid remaining length")
}

// The packet IDs of the only two requests of a connection.
const (
	unsubscribeID = 1
	subscribeID   = 2
)

// noRetained is the retain handling that omits stored messages. Their age is unknown, so they are no readings.
const noRetained = 2

// subscribe replaces the subscriptions of a session. The broker answers among the messages.
func (c *mqttConn) subscribe(before, filters []string) error {
	var requests []io.WriterTo
	if gone := slices.DeleteFunc(slices.Clone(before), func(f string) bool { return slices.Contains(filters, f) }); len(gone) > 0 {
		requests = append(requests, &packets.Unsubscribe{PacketID: unsubscribeID, Topics: gone, Properties: &packets.Properties{}})
	}
	request := &packets.Subscribe{PacketID: subscribeID, Properties: &packets.Properties{}}
	for _, filter := range filters {
		request.Subscriptions = append(request.Subscriptions, packets.SubOptions{Topic: filter, QoS: 1, RetainHandling: noRetained, RetainAsPublished: true})
	}
	return c.send(append(requests, request)...)
}
