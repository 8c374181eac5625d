package faults

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/sluice-iot/sluice/bench/mqtt"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// link is a connection of an MQTT 3.1.1 client that says and reads one packet at a
// time: what the checks of delivery are made of. It is not safe for concurrent use.
type link struct {
	nc net.Conn
	r  *bufio.Reader
}

// linkMax bounds connecting: a shard without a leader is answered after 5 s.
const linkMax = 8 * time.Second

// dialLink connects a client, to its durable session or to a clean one.
func dialLink(ctx context.Context, addr, client string, clean bool) (l *link, present bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, linkMax)
	defer cancel()
	var d net.Dialer
	nc, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, false, err
	}
	stop := context.AfterFunc(ctx, func() { _ = nc.Close() })
	defer stop()
	ack, err := mqtt.V311.Request(nc, mqtt.V311.Connect(mqtt.Options{ClientID: client, Clean: clean}), mqtt.Connack)
	if err != nil {
		return nil, false, errors.Join(err, nc.Close())
	}
	return &link{nc: nc, r: bufio.NewReader(nc)}, ack.SessionPresent, nil
}

// endSession removes the session of a client, whose subscriptions C12 would take for a leak.
func endSession(ctx context.Context, addr, client string) error {
	ctx, cancel := context.WithTimeout(ctx, routeSettle)
	defer cancel()
	for {
		l, _, err := dialLink(ctx, addr, client, true)
		if err == nil {
			l.close()
			return nil
		}
		if !retry.Wait(ctx, routePause) {
			return fmt.Errorf("end the session of %s: %w", client, err)
		}
	}
}

func (l *link) close() { _ = l.nc.Close() } // whatever was on its way comes again, or is lost as it may be

func (l *link) write(p []byte) error {
	if err := l.nc.SetWriteDeadline(time.Now().Add(linkMax)); err != nil {
		return err
	}
	_, err := l.nc.Write(p)
	return err
}

func (l *link) publish(id uint16, topic, payload string, dup bool) error {
	return l.write(mqtt.V311.AppendPublish(nil, id, topic, []byte(payload), dup))
}

// subscribe asks for messages of QoS 1.
func (l *link) subscribe(id uint16, filter string) error {
	return l.write(mqtt.V311.Subscribe(id, filter))
}

func (l *link) unsubscribe(id uint16, filter string) error {
	return l.write(mqtt.V311.Unsubscribe(id, filter))
}

func (l *link) ack(id uint16) error { return l.write(mqtt.AppendPuback(nil, id)) }

func (l *link) ping() error { return l.write(mqtt.Empty(mqtt.Pingreq)) }

// read waits for a packet until a moment; ok is false when none has begun by then.
func (l *link) read(until time.Time) (p mqtt.Packet, ok bool, err error) {
	if err := l.nc.SetReadDeadline(until); err != nil {
		return p, false, err
	}
	if _, err := l.r.Peek(1); err != nil {
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return p, false, nil
		}
		return p, false, err
	}
	if err := l.nc.SetReadDeadline(time.Now().Add(linkMax)); err != nil {
		return p, false, err
	}
	p, err = mqtt.V311.Read(l.r)
	return p, err == nil, err
}
