package poll

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func pair(t *testing.T) (here, there *net.TCPConn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	c, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	s, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close(); s.Close() })
	return s.(*net.TCPConn), c.(*net.TCPConn)
}

func poller(t *testing.T) *Poller {
	t.Helper()
	p, err := New()
	if errors.Is(err, errors.ErrUnsupported) {
		t.Skip("no epoll on this system")
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := p.Close(); err != nil {
			t.Error(err)
		}
	})
	return p
}

func socket(t *testing.T, p *Poller, nc *net.TCPConn) (*Socket, chan struct{}) {
	t.Helper()
	woken := make(chan struct{}, 100)
	s, err := p.Socket(nc, func() { woken <- struct{}{} })
	if err != nil {
		t.Fatal(err)
	}
	return s, woken
}

func wait(t *testing.T, woken chan struct{}) {
	t.Helper()
	select {
	case <-woken:
	case <-time.After(20 * time.Second):
		t.Fatal("not woken within 20 s")
	}
}

func write(t *testing.T, nc net.Conn, s string) {
	t.Helper()
	if _, err := io.WriteString(nc, s); err != nil {
		t.Fatal(err)
	}
}

func TestReadyOncePerArm(t *testing.T) {
	here, there := pair(t)
	s, woken := socket(t, poller(t), here)
	buf := make([]byte, 10)
	for range 3 {
		if _, err := s.TryRead(buf); !errors.Is(err, ErrWouldBlock) {
			t.Fatalf("read of an empty socket: %v", err)
		}
		if err := s.Arm(); err != nil {
			t.Fatal(err)
		}
		write(t, there, "x")
		wait(t, woken)
		write(t, there, "y") // not armed: nobody is woken
		for got := ""; got != "xy"; {
			n, err := s.TryRead(buf)
			if err != nil && !errors.Is(err, ErrWouldBlock) {
				t.Fatal(err)
			}
			got += string(buf[:n])
		}
	}
	if n := len(woken); n != 0 {
		t.Errorf("woken %d times more than armed", n)
	}
}

func TestWhatWasThereBeforeArmWakes(t *testing.T) {
	here, there := pair(t)
	s, woken := socket(t, poller(t), here)
	write(t, there, "x")
	if err := s.Arm(); err != nil {
		t.Fatal(err)
	}
	wait(t, woken)
}

func TestEndOfTheConnectionWakes(t *testing.T) {
	here, there := pair(t)
	s, woken := socket(t, poller(t), here)
	if err := s.Arm(); err != nil {
		t.Fatal(err)
	}
	there.Close()
	wait(t, woken)
	if _, err := s.TryRead(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("got %v, want EOF", err)
	}
}

func TestDeadlineAndCloseReachTryReadAndArm(t *testing.T) {
	here, _ := pair(t)
	s, _ := socket(t, poller(t), here)
	if err := here.SetReadDeadline(time.Unix(1, 0)); err != nil {
		t.Fatal(err)
	}
	if _, err := s.TryRead(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("deadline over: got %v", err)
	}
	here.Close()
	if err := s.Arm(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("Arm of a closed connection: got %v", err)
	}
	if _, err := s.TryRead(make([]byte, 1)); !errors.Is(err, net.ErrClosed) {
		t.Errorf("TryRead of a closed connection: got %v", err)
	}
}

func TestClosedPollerArmsNobody(t *testing.T) {
	here, _ := pair(t)
	p := poller(t)
	s, _ := socket(t, p, here)
	if err := p.Close(); err != nil {
		t.Fatal(err)
	}
	if err := s.Arm(); !errors.Is(err, ErrClosed) {
		t.Errorf("got %v", err)
	}
}

func TestManySocketsAreWokenAndNumbersAreReused(t *testing.T) {
	p := poller(t)
	for range 3 {
		var all []chan struct{}
		for range 100 {
			here, there := pair(t)
			s, woken := socket(t, p, here)
			if err := s.Arm(); err != nil {
				t.Fatal(err)
			}
			write(t, there, "x")
			all = append(all, woken)
			defer here.Close()
			defer there.Close()
		}
		for _, woken := range all {
			wait(t, woken)
		}
	}
}

func TestEndOfTheOtherSideIsSeenBehindWhatItSent(t *testing.T) {
	poller(t) // or the system has none of this
	here, there := pair(t)
	if _, err := there.Write([]byte("unread")); err != nil {
		t.Fatal(err)
	}
	if Ended(here) {
		t.Error("it has ended while both sides are there")
	}
	if err := there.Close(); err != nil {
		t.Fatal(err)
	}
	for end := time.Now().Add(20 * time.Second); !Ended(here); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("the end is not seen")
		}
	}
	if b := make([]byte, 10); true {
		if n, err := here.Read(b); string(b[:n]) != "unread" || err != nil {
			t.Errorf("read %q, %v", b[:n], err)
		}
	}
}

// drain reads as the broker does: until the socket is empty, and then again after each call of ready.
func drain(t *testing.T, s armable, woken chan struct{}, buf []byte) (got []byte) {
	t.Helper()
	for {
		n, err := s.TryRead(buf)
		got = append(got, buf[:n]...)
		switch {
		case errors.Is(err, io.EOF):
			return got
		case errors.Is(err, ErrWouldBlock):
			if err := s.Arm(); err != nil {
				t.Fatal(err)
			}
			wait(t, woken)
		case err != nil:
			t.Fatal(err)
		}
	}
}

func TestEndThatArrivesWithTheLastBytesIsRead(t *testing.T) {
	here, there := pair(t)
	s, woken := socket(t, poller(t), here)
	write(t, there, "last")
	there.Close()
	if err := s.Arm(); err != nil {
		t.Fatal(err)
	}
	wait(t, woken)
	if got := drain(t, s, woken, make([]byte, 100)); string(got) != "last" {
		t.Errorf("read %q", got)
	}
}

// A byte that arrives between a read and Arm must not be missed: the other side sends nothing more until it is echoed.
func TestNoArrivalIsMissed(t *testing.T) {
	here, there := pair(t)
	s, woken := socket(t, poller(t), here)
	go func() {
		defer there.Close()
		for i := range 5000 {
			message := make([]byte, 1+i%9)
			if _, err := there.Write(message); err != nil {
				return
			}
			if _, err := io.ReadFull(there, message); err != nil {
				return
			}
		}
	}()
	want := 0
	for i := range 5000 {
		want += 1 + i%9
	}
	if got := drain(t, echoing{s}, woken, make([]byte, 4)); len(got) != want {
		t.Errorf("read %d of %d bytes", len(got), want)
	}
}

type armable interface {
	TryRead([]byte) (int, error)
	Arm() error
}

type echoing struct{ *Socket }

func (e echoing) TryRead(b []byte) (int, error) {
	n, err := e.Socket.TryRead(b)
	if n > 0 && e.TryWrite(b[:n]) != n {
		return n, io.ErrShortWrite
	}
	return n, err
}

func TestTryWriteNeverWaits(t *testing.T) {
	here, there := pair(t)
	s, _ := socket(t, poller(t), here)
	portion := make([]byte, 1<<20)
	var written int64
	for n := -1; n != 0; written += int64(n) {
		n = s.TryWrite(portion)
	}
	here.Close()
	if n := s.TryWrite(portion); n != 0 {
		t.Errorf("a closed socket took %d bytes", n)
	}
	if read, err := io.Copy(io.Discard, there); err != nil || read != written || read == 0 {
		t.Errorf("read %d of %d bytes: %v", read, written, err)
	}
}

func TestReleasedSocketIsReadAndArmedAgain(t *testing.T) {
	here, there := pair(t)
	s, woken := socket(t, poller(t), here)
	buf := make([]byte, 10)
	for range 3 {
		write(t, there, "x")
		if err := s.Arm(); err != nil {
			t.Fatal(err)
		}
		wait(t, woken)
		if n, err := s.TryRead(buf); string(buf[:n]) != "x" {
			t.Fatalf("read %q, %v", buf[:n], err)
		}
		s.Release()
		write(t, there, "y")
		if n, err := here.Read(buf); string(buf[:n]) != "y" {
			t.Fatalf("read %q, %v", buf[:n], err)
		}
	}
}
