package broker

import (
	"bytes"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/shard/device/session"
)

// TestWhoReadsSlowlyHasTimeForEachPortion: all that waits for a client may take longer than a write.
func TestWhoReadsSlowlyHasTimeForEachPortion(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		b := &Broker{started: time.Now(), cfg: Config{WriteTimeout: time.Second}}
		c := newConn(b, near)
		head, body := bytes.Repeat([]byte("h"), 3*portionBytes+1), bytes.Repeat([]byte("b"), 2*portionBytes)
		want := bytes.Join([][]byte{head[:5], body, head[5:]}, nil)
		read := make(chan []byte)
		go func() {
			var all []byte
			for part := make([]byte, portionBytes/8); ; time.Sleep(100 * time.Millisecond) {
				n, err := io.ReadFull(far, part)
				if all = append(all, part[:n]...); err != nil {
					read <- all
					return
				}
			}
		}()
		_ = near.SetWriteDeadline(time.Now().Add(b.cfg.WriteTimeout))
		c.out.inWrite, c.out.writing = len(want), true
		if err := c.writeAll(head, []insert{{5, body}}); err != nil {
			t.Errorf("the client is cut off after %v: %v", b.elapsed(), err)
		}
		if now := b.elapsed(); now < 3*b.cfg.WriteTimeout || now-c.out.writeBegan > time.Second || c.out.inWrite != 0 {
			t.Errorf("after %v: last portion after %v, %d bytes left", now, c.out.writeBegan, c.out.inWrite)
		}
		_ = near.Close()
		if got := <-read; !bytes.Equal(got, want) {
			t.Errorf("%d bytes arrived, want %d in their order", len(got), len(want))
		}
	})
}

// TestWhoHasBorrowedRoomIsAnswered: what waits in the room that was lent does not count against an answer.
func TestWhoHasBorrowedRoomIsAnswered(t *testing.T) {
	t.Parallel()
	near, far := net.Pipe()
	defer func() { _, _ = near.Close(), far.Close() }()
	b := &Broker{cfg: Config{OutBytesMax: 1000}}
	b.pool.max = 100_000
	c := newConn(b, near)
	c.out.pumping = true // the client reads nothing
	for range 300 {
		if sent, why := c.publishLocked(&outgoing{m: &session.Message{Topic: "a", Payload: make([]byte, 100)}}, time.Now()); !sent {
			t.Fatal(why)
		}
	}
	if err := c.send([]byte{packets.Pingresp << 4, 0}); err != nil || c.life.isClosing() {
		t.Fatalf("a ping ends the connection: %v, %v", err, c.life.cause)
	}
}
