package simcluster

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"
)

// The types of packets that a client receives.
const (
	Connack = 2
	Publish = 3
	Puback  = 4
	Suback  = 9
)

// connectTimeout is the default of Connect.Timeout.
const connectTimeout = 3 * time.Second

// Connect has the options of a connection.
type Connect struct {
	Client  string
	Clean   bool
	Will    *Packet // retained, with QoS 1; may be nil
	Timeout time.Duration
}

// Packet is a packet of MQTT 3.1.1. The payload of a CONNACK is its body.
type Packet struct {
	Type    byte
	ID      uint16
	Topic   string
	Payload string
	QoS     byte // 0 or 1
	Retain  bool
	Dup     bool
}

// MQTT is a connection of MQTT 3.1.1 without a keep-alive. It neither acknowledges nor resends anything by itself.
type MQTT struct {
	// Packets is closed at the end of the connection.
	Packets <-chan Packet
	// Present is the flag of the CONNACK.
	Present bool

	conn net.Conn
}

// OpenMQTT sends a CONNECT, and does not wait for the CONNACK.
func (n *Node) OpenMQTT(options Connect) (*MQTT, error) {
	ctx, cancel := context.WithTimeout(context.Background(), connectTimeout)
	defer cancel()
	conn, err := n.cluster.net.Dial(clientHost)(ctx, n.host+":1883")
	if err != nil {
		return nil, err
	}
	packets := make(chan Packet, 64)
	c := &MQTT{Packets: packets, conn: conn}
	go c.read(packets)
	var flags byte
	if options.Clean {
		flags |= 0x02
	}
	payload := appendString(nil, options.Client)
	if options.Will != nil {
		flags |= 0x2C
		payload = appendString(appendString(payload, options.Will.Topic), options.Will.Payload)
	}
	header := append(appendString(nil, "MQTT"), 4, flags, 0, 0)
	if err := c.send(0x10, append(header, payload...)); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// DialMQTT returns a connection that the node has accepted.
func (n *Node) DialMQTT(options Connect) (*MQTT, error) {
	c, err := n.OpenMQTT(options)
	if err != nil {
		return nil, err
	}
	if options.Timeout == 0 {
		options.Timeout = connectTimeout
	}
	ack, err := c.Await(Connack, options.Timeout)
	if err == nil && ack.Payload[1] != 0 {
		err = fmt.Errorf("refused with code %d", ack.Payload[1])
	}
	if err != nil {
		c.Close()
		return nil, fmt.Errorf("connect %s to %s: %w", options.Client, n.id, err)
	}
	c.Present = ack.Payload[0] == 1
	return c, nil
}

// Await returns the next packet of a type, and discards those before it.
func (c *MQTT) Await(kind byte, timeout time.Duration) (Packet, error) {
	expired := time.After(timeout)
	for {
		select {
		case p, ok := <-c.Packets:
			if !ok {
				return p, errors.New("the connection has ended")
			}
			if p.Type == kind {
				return p, nil
			}
		case <-expired:
			return Packet{}, fmt.Errorf("no packet of type %d within %v", kind, timeout)
		}
	}
}

func (c *MQTT) read(packets chan<- Packet) {
	defer close(packets)
	r := bufio.NewReader(c.conn)
	for {
		first, err := r.ReadByte()
		if err != nil {
			return
		}
		size, err := binary.ReadUvarint(r)
		if err != nil {
			return
		}
		body := make([]byte, size)
		if _, err := io.ReadFull(r, body); err != nil {
			return
		}
		packets <- decode(first, body)
	}
}

func decode(first byte, body []byte) Packet {
	p := Packet{Type: first >> 4}
	switch p.Type {
	case Publish:
		p.Dup = first&8 != 0
		p.QoS = first >> 1 & 3
		p.Retain = first&1 != 0
		end := 2 + int(binary.BigEndian.Uint16(body))
		p.Topic = string(body[2:end])
		body = body[end:]
		if p.QoS > 0 {
			p.ID = binary.BigEndian.Uint16(body)
			body = body[2:]
		}
	case Puback, Suback:
		p.ID = binary.BigEndian.Uint16(body)
	}
	p.Payload = string(body)
	return p
}

func (c *MQTT) send(first byte, body []byte) error {
	_, err := c.conn.Write(append(binary.AppendUvarint([]byte{first}, uint64(len(body))), body...))
	return err
}

// Publish sends a PUBLISH.
func (c *MQTT) Publish(p Packet) error {
	first := Publish<<4 | p.QoS<<1
	if p.Dup {
		first |= 8
	}
	if p.Retain {
		first |= 1
	}
	body := appendString(nil, p.Topic)
	if p.QoS > 0 {
		body = binary.BigEndian.AppendUint16(body, p.ID)
	}
	return c.send(first, append(body, p.Payload...))
}

// Subscribe sends a SUBSCRIBE with QoS 1.
func (c *MQTT) Subscribe(filters ...string) error {
	body := []byte{0, 1}
	for _, filter := range filters {
		body = append(appendString(body, filter), 1)
	}
	return c.send(0x82, body)
}

// Ack acknowledges a PUBLISH, if its QoS requires that.
func (c *MQTT) Ack(p Packet) error {
	if p.QoS == 0 {
		return nil
	}
	return c.send(Puback<<4, binary.BigEndian.AppendUint16(nil, p.ID))
}

// Ping sends a PINGREQ.
func (c *MQTT) Ping() error { return c.send(0xC0, nil) }

// Disconnect sends a DISCONNECT, and closes the connection.
func (c *MQTT) Disconnect() {
	_ = c.send(0xE0, nil) // a broken connection needs none
	c.Close()
}

// Close closes the connection without a DISCONNECT, and discards unread packets.
func (c *MQTT) Close() {
	_ = c.conn.Close() // always nil
	for range c.Packets {
	}
}

func appendString(b []byte, s string) []byte {
	return append(binary.BigEndian.AppendUint16(b, uint16(len(s))), s...)
}
