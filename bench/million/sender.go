package million

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/bench/mqtt"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

const (
	connectMax = 10 * time.Second // until the CONNACK; then the next node is tried
	backoffMin = 100 * time.Millisecond
	backoffMax = 2 * time.Second
)

// errProtocol is an answer that no fault explains. It ends the run.
var errProtocol = errors.New("unexpected response")

var encoders = sync.Pool{New: func() any { return new(encoder) }}

// sender is one MQTT client with a durable session: a gateway or a device. It connects again for ever, to one node
// after the other, and then repeats what has no acknowledgement.
type sender struct {
	schedule
	fleet *fleet
	home  int // the node that is tried first

	conn  atomic.Pointer[link] // nil while there is none
	sent  atomic.Int64         // publishes that were written at least once
	acked atomic.Int64         // publishes; a broker acknowledges in order
}

// run ends when the fleet is draining and all that was sent is acknowledged, or with ctx.
func (s *sender) run(ctx context.Context) error {
	for node, pause := s.home, backoffMin; !s.done(); node++ {
		conn, err := s.fleet.dial(ctx, &s.schedule, s.fleet.addrs[node%len(s.fleet.addrs)])
		if err == nil {
			err = s.serve(ctx, conn)
			if errors.Is(err, errProtocol) {
				return fmt.Errorf("%s: %w", s.client, err)
			}
			node, pause = s.home-1, backoffMin
			if err != nil {
				s.fleet.disconnects.Add(1)
				continue // at once: everybody at the same moment is the hard case
			}
		}
		if sleep(ctx, rand.N(pause)) != nil {
			break
		}
		pause = retry.Next(pause, backoffMin, backoffMax)
	}
	return nil
}

func (s *sender) done() bool { return s.fleet.draining.Load() && s.acked.Load() == s.sent.Load() }

func dialDurable(ctx context.Context, c *schedule, addr string) (*link, error) {
	return dialLink(ctx, addr, greeting{options: mqtt.Options{ClientID: c.client}, timeout: connectMax})
}

// serve writes what is due, and reads acknowledgements until the next publish is.
func (s *sender) serve(ctx context.Context, conn *link) error {
	hangUp := func() { _ = conn.tcp.Close() } // what has no answer is sent again
	defer hangUp()
	defer context.AfterFunc(ctx, hangUp)()
	s.conn.Store(conn)
	defer s.conn.Store(nil)
	select {
	case <-s.fleet.begun:
	case <-ctx.Done():
		return ctx.Err()
	}
	var acks [16 * mqtt.PubackBytes]byte
	next, held := s.acked.Load(), 0
	heard := time.Now() // the last acknowledgement, or the last moment when none was owed
	for {
		if next == s.acked.Load() {
			heard = time.Now()
		}
		var err error
		if next, err = s.write(conn, next); err != nil {
			return err
		}
		var until time.Time
		if !s.fleet.draining.Load() && next < s.acked.Load()+int64(s.fleet.window) {
			until = s.fleet.start.Add(s.at(next))
		}
		if s.fleet.ackTimeout > 0 && next > s.acked.Load() {
			giveUp := heard.Add(s.fleet.ackTimeout)
			if time.Now().After(giveUp) {
				return os.ErrDeadlineExceeded
			}
			if until.IsZero() || giveUp.Before(until) {
				until = giveUp
			}
		}
		if err := conn.SetReadDeadline(until); err != nil {
			return err
		}
		if s.done() { // after the deadline is set, so that wake is not lost
			conn.leave()
			return nil
		}
		n, err := conn.Read(acks[held:])
		if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			return err
		}
		if n > 0 {
			heard = time.Now()
		}
		rest, err := s.settle(acks[:held+n], next)
		if err != nil {
			return err
		}
		held = copy(acks[:], rest)
	}
}

// write sends the publishes from next on that are due and fit the window, and returns the one behind them.
func (s *sender) write(conn net.Conn, next int64) (int64, error) {
	sent := s.sent.Load()
	end := sent
	if !s.fleet.draining.Load() {
		end = min(s.due(time.Since(s.fleet.start)), s.acked.Load()+int64(s.fleet.window))
	}
	if next >= end {
		return next, nil
	}
	e := encoders.Get().(*encoder)
	defer encoders.Put(e)
	e.packets = e.packets[:0]
	for n := next; n < end; n++ {
		e.publish(&s.schedule, s.fleet.start.UnixMicro(), n, n < sent)
	}
	s.fleet.resent.Add(s.messages(min(sent, end)) - s.messages(min(sent, next)))
	s.sent.Store(max(sent, end))
	if s.fleet.ackTimeout > 0 {
		_ = conn.SetWriteDeadline(time.Now().Add(s.fleet.ackTimeout)) // a closed connection fails the write
	}
	_, err := conn.Write(e.packets)
	return end, err
}

// settle counts the whole PUBACKs in b and returns the rest; written is the first publish that cannot have one.
func (s *sender) settle(b []byte, written int64) ([]byte, error) {
	for ; len(b) >= mqtt.PubackBytes; b = b[mqtt.PubackBytes:] {
		n := s.acked.Load()
		if id, ok := mqtt.ParsePuback(b); !ok || n == written || id != packetID(n) {
			return nil, fmt.Errorf("%w % x with %d publishes in flight, want the PUBACK of packet %d", errProtocol, b[:mqtt.PubackBytes], written-n, packetID(n))
		}
		s.fleet.latency.record(time.Since(s.fleet.start)-s.at(n), s.messages(n+1)-s.messages(n))
		s.acked.Store(n + 1)
	}
	return b, nil
}

// wake makes the sender look whether it is done.
func (s *sender) wake() {
	if conn := s.conn.Load(); conn != nil {
		_ = conn.SetReadDeadline(time.Now()) // fails if it is closed, which wakes as well
	}
}

// drop resets the connection, as a network does that has forgotten it.
func (s *sender) drop() {
	if conn := s.conn.Swap(nil); conn != nil {
		conn.reset()
	}
}

// sleep returns the cause of a cancellation, which is the failure that ended the run.
func sleep(ctx context.Context, d time.Duration) error {
	retry.Wait(ctx, d)
	return context.Cause(ctx)
}
