package relay

import (
	"bufio"
	"errors"
	"io"
	"net"
	"testing"
	"time"
)

// TestCutServerIsGoneUntilItIsGivenBack: open connections end, new ones fail,
// and later ones work again.
func TestCutServerIsGoneUntilItIsGivenBack(t *testing.T) {
	server, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = server.Close() }()
	go func() {
		for {
			c, err := server.Accept()
			if err != nil {
				return
			}
			go func() { _, _ = io.Copy(c, c) }()
		}
	}()
	r := &Relay{Target: server.Addr().String()}
	if err := r.Listen(); err != nil {
		t.Fatal(err)
	}
	dial := func() net.Conn {
		t.Helper()
		conn, err := net.Dial("tcp", r.Addr())
		if err == nil {
			err = conn.SetDeadline(time.Now().Add(time.Minute))
		}
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		return conn
	}
	echoes := func(conn net.Conn) error {
		if _, err := conn.Write([]byte("there?\n")); err != nil {
			return err
		}
		got, err := bufio.NewReader(conn).ReadString('\n')
		if err == nil && got != "there?\n" {
			err = errors.New("got " + got)
		}
		return err
	}
	before := dial()
	if err := echoes(before); err != nil {
		t.Fatalf("through the relay: %v", err)
	}
	r.Away(true)
	if err := echoes(before); err == nil {
		t.Error("an open connection outlives the cut")
	}
	if err := echoes(dial()); err == nil {
		t.Error("a new connection reaches the server while it is away")
	}
	r.Away(false)
	if err := echoes(dial()); err != nil {
		t.Errorf("the server is back: %v", err)
	}
	r.Close()
}

func TestDelayAppliesInBothDirectionsAndKeepsTheLastBytes(t *testing.T) {
	server, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	go func() {
		if c, err := server.Accept(); err == nil {
			io.CopyN(c, c, 4)
			c.Close()
		}
	}()
	r := &Relay{Target: server.Addr().String(), Delay: 30 * time.Millisecond}
	if err := r.Listen(); err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	conn, err := net.Dial("tcp", r.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	began := time.Now()
	io.WriteString(conn, "ping")
	got, err := io.ReadAll(conn)
	if took := time.Since(began); err != nil || string(got) != "ping" || took < 2*r.Delay {
		t.Errorf("got %q after %v, want ping after at least %v: %v", got, took, 2*r.Delay, err)
	}
}
