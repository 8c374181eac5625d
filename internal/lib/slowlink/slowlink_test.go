package slowlink

import (
	"bytes"
	"errors"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

// buffered is a socket with a full buffer that drains at a rate. Like Linux, it accepts any write for which there is
// room, but does not wake a blocked writer for a little.
type buffered struct {
	net.Conn
	perSecond int
	stopAt    time.Time // when the peer stops reading
	drained   time.Time
	deadline  time.Time
	got       []byte
}

func (s *buffered) SetWriteDeadline(t time.Time) error {
	s.deadline = t
	return nil
}

func (s *buffered) SetDeadline(t time.Time) error { return s.SetWriteDeadline(t) }

func (s *buffered) Write(b []byte) (int, error) {
	if !time.Now().Before(s.deadline) {
		return 0, os.ErrDeadlineExceeded
	}
	until := time.Now()
	if until.After(s.stopAt) {
		until = s.stopAt
	}
	n := min(len(b), int(until.Sub(s.drained).Seconds())*s.perSecond)
	s.drained = until
	s.got = append(s.got, b[:n]...)
	if n == len(b) {
		return n, nil
	}
	time.Sleep(time.Until(s.deadline))
	return n, os.ErrDeadlineExceeded
}

func TestOnlyProgressExtendsALongWriteDeadline(t *testing.T) {
	payload := bytes.Repeat([]byte("0123456"), 100_000)
	for _, c := range []struct {
		name            string
		set             func(*Deadline, net.Conn, time.Time) error
		timeout, reads  time.Duration
		wantErr         error
		wantEndedWithin time.Duration
	}{
		{"slow reader", (*Deadline).SetWrite, 30 * time.Second, time.Hour, nil, 7 * time.Minute},
		{"reader stops", (*Deadline).SetWrite, 30 * time.Second, time.Minute, os.ErrDeadlineExceeded, 2 * time.Minute},
		{"never reads", (*Deadline).SetWrite, 30 * time.Second, 0, os.ErrDeadlineExceeded, 31 * time.Second},
		{"closing", (*Deadline).SetWrite, time.Second, time.Hour, os.ErrDeadlineExceeded, time.Second},
		{"firm", (*Deadline).SetFirm, 30 * time.Second, time.Hour, os.ErrDeadlineExceeded, 30 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			socket := &buffered{perSecond: 2000, drained: start, stopAt: start.Add(c.reads)}
			var d Deadline
			if err := c.set(&d, socket, start.Add(c.timeout)); err != nil {
				t.Fatal(err)
			}
			n, err := d.Write(socket, payload)
			if took := time.Since(start); !errors.Is(err, c.wantErr) || took > c.wantEndedWithin {
				t.Errorf("%s: got %v after %v, want %v within %v", c.name, err, took, c.wantErr, c.wantEndedWithin)
			}
			if !bytes.Equal(socket.got, payload[:n]) || err == nil && n != len(payload) {
				t.Errorf("%s: %d bytes reported, %d arrived, of %d", c.name, n, len(socket.got), len(payload))
			}
		})
	}
}
