package mux

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"
)

// wiretap records the bytes of the connections that a node dials, and may alter those that it sends.
type wiretap struct {
	mu    sync.Mutex
	seen  []byte
	alter func([]byte) []byte
}

type tappedConn struct {
	net.Conn
	tap *wiretap
}

func (w *wiretap) install(c *Config) {
	c.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
		nc, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		return tappedConn{nc, w}, err
	}
}

func (w *wiretap) record(b []byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.seen = append(w.seen, b...)
}

func (w *wiretap) shows(text []byte) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return bytes.Contains(w.seen, text)
}

func (c tappedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.tap.record(b[:n])
	return n, err
}

func (c tappedConn) Write(b []byte) (int, error) {
	if c.tap.alter != nil {
		b = c.tap.alter(b)
	}
	c.tap.record(b)
	return c.Conn.Write(b)
}

func asVersion13(c *Config) { c.plain = true }

func TestSecretAloneEncryptsUnlessThePeerRunsVersion13(t *testing.T) {
	t.Parallel()
	current := func(*Config) {}
	rotating := func(c *Config) { c.Secret, c.OtherSecret = []byte("the next secret of the cluster.."), c.Secret }
	knowing := func(c *Config) { c.OtherSecret = []byte("the next secret of the cluster..") }
	for name, c := range map[string]struct {
		dialer, acceptor func(*Config)
		readable         bool
	}{
		"both current":        {current, current, false},
		"a secret is rotated": {knowing, rotating, false},
		"an earlier dialer":   {asVersion13, current, true},
		"an earlier acceptor": {current, asVersion13, true},
	} {
		d, tap := newDirectory(), &wiretap{}
		a := newTestMux(t, d, peerID(0), tap.install, c.dialer)
		b := newTestMux(t, d, peerID(1), c.acceptor)
		b.Handle(KindApplication, echo)
		body := []byte("canary-reading")
		got, err := a.Call(testContext(t), b.Self(), KindApplication, 0, body)
		if err != nil || !bytes.Equal(got, body) || tap.shows(body) != c.readable {
			t.Errorf("%s: got %q (%v); readable on the network: %v, want %v", name, got, err, tap.shows(body), c.readable)
		}
	}
}

func TestRemovingTheMarkDoesNotDisableEncryption(t *testing.T) {
	t.Parallel()
	d := newDirectory()
	tap := &wiretap{alter: func(b []byte) []byte { return bytes.ReplaceAll(b, []byte(encryptionMark), []byte("XXXXXXXX")) }}
	a := newTestMux(t, d, peerID(0), tap.install)
	b := newTestMux(t, d, peerID(1))
	if err := a.Probe(testContext(t), b.Self()); err == nil {
		t.Error("an altered hello was accepted")
	}
}

func TestSessionOfAnotherHandshakeIsRefused(t *testing.T) {
	t.Parallel()
	var nonce [nonceBytes]byte
	copy(nonce[len(admissionMark):], encryptionMark)
	client, server := net.Pipe()
	defer client.Close()
	go func() {
		defer server.Close()
		_, _ = (&handshake{secret: testSecret, first: []byte("other"), theirs: nonce}).encrypt(server)
	}()
	_ = client.SetDeadline(time.Now().Add(5 * time.Second)) // the alert may find no reader
	_, err := (&handshake{dialed: true, secret: testSecret, first: []byte("hello"), theirs: nonce}).encrypt(client)
	if err == nil || !strings.Contains(err.Error(), "does not follow from the cluster secret") {
		t.Errorf("got %v, want a refusal of the key", err)
	}
}

// BenchmarkEncryption compares a round trip with that of version 1.3.
func BenchmarkEncryption(b *testing.B) {
	for _, size := range []int{256, 16 << 10} {
		for _, plain := range []bool{true, false} {
			b.Run(fmt.Sprintf("bytes=%d/plain=%v", size, plain), func(b *testing.B) {
				d := newDirectory()
				from := newTestMux(b, d, peerID(0), func(c *Config) { c.plain = plain })
				to := newTestMux(b, d, peerID(1))
				to.Handle(KindApplication, echo)
				body := make([]byte, size)
				_, _ = rand.Read(body)
				for b.Loop() {
					if _, err := from.Call(b.Context(), to.Self(), KindApplication, 0, body); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}
