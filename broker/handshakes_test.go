package broker

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/tlsfiles"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// startTLS is a broker with an endpoint for TLS, whose certificate has so many names.
func startTLS(t testing.TB, cfg Config, names int) (*Broker, authority) {
	t.Helper()
	a := newAuthority(t)
	a.Issue("broker", 2, "", manyNames(names)...)
	cfg.Endpoints = []Endpoint{{Listen: "127.0.0.1:0", TLS: a.server(tlsfiles.ClientAuthOptional)}}
	return start(t, cfg, newMemory()), a
}

func manyNames(n int) (all []string) {
	for i := range n {
		all = append(all, fmt.Sprintf("a-host-with-a-long-name-%05d.example", i))
	}
	return all
}

// occupy takes all turns of handshakes, and returns what gives them back.
func occupy(h *handshakes) (release func()) {
	n := 0
	for {
		h.mu.Lock()
		free := h.free
		h.mu.Unlock()
		if free == 0 {
			break
		}
		h.enter(false)
		n++
	}
	return func() {
		for range n {
			h.leave()
		}
	}
}

func (h *halfOpen) waiting() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.queued.Len()
}

// TestClientsWaitLongForTheirHandshakeAndAllGetIn although each wait is longer than a client may take by itself, and than
// one without a word keeps its place; and what waits is bounded.
func TestClientsWaitLongForTheirHandshakeAndAllGetIn(t *testing.T) {
	testenv.Long(t)
	const places, clients = 20, 100
	timeout := 2 * halfOpenMin
	b, a := startTLS(t, Config{HalfOpenMax: places, ConnectTimeout: timeout}, 0)
	release := occupy(b.handshakes)
	var all sync.WaitGroup
	var in atomic.Int64
	for i := range clients {
		all.Go(func() {
			nc, err := tls.Dial("tcp", b.Addrs()[1].String(), a.Client(""))
			if err == nil {
				defer nc.Close()
				_, _, err = hello(t, nc, fmt.Sprintf("c%d", i))
			}
			if err != nil {
				t.Errorf("client %d: %v", i, err)
				return
			}
			in.Add(1)
		})
		// One at a time: a client that waits for the CPU behind all the others would rightly lose its place.
		eventually(t, "the client has a place, or all are taken", func() bool { return b.halfOpen.waiting() == min(i+1, places) })
	}
	time.Sleep(halfOpenMin + timeout)
	if held, serving := b.halfOpen.waiting(), countGoroutines("broker.(*Broker).serve("); held != places || serving != places {
		t.Errorf("%d connections wait in %d goroutines, want %d", held, serving, places)
	}
	release()
	all.Wait()
	if in.Load() != clients || b.halfOpen.waiting() != 0 {
		t.Errorf("%d of %d clients are in, %d wait", in.Load(), clients, b.halfOpen.waiting())
	}
}

// narrow is a listener whose connections hold little that the client has not read.
type narrow struct{ net.Listener }

func (n narrow) Accept() (net.Conn, error) {
	nc, err := n.Listener.Accept()
	if err == nil {
		err = nc.(*net.TCPConn).SetWriteBuffer(1)
	}
	return nc, err
}

// TestSlowClientsKeepNobodyFromShakingHands however many there are: who says nothing, who says half of something, who does
// not answer, and who does not read what the broker says.
func TestSlowClientsKeepNobodyFromShakingHands(t *testing.T) {
	t.Parallel()
	b, a := startTLS(t, Config{ConnectTimeout: time.Minute}, 5000)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	if err := b.Serve(t.Context(), narrow{l}, &b.cfg.Endpoints[1]); err != nil {
		t.Fatal(err)
	}
	first := clientHello(t, a)
	for _, say := range [][]byte{nil, first[:1], first[:len(first)/2], first} {
		for range 20 {
			nc := dialTCP(t, l.Addr())
			defer nc.Close()
			if err := nc.(*net.TCPConn).SetReadBuffer(1); err != nil {
				t.Fatal(err)
			}
			if _, err := nc.Write(say); err != nil {
				t.Fatal(err)
			}
		}
	}
	eventually(t, "they are there", func() bool { return b.Stats().HalfOpen == 80 })
	nc := tls.Client(dialTCP(t, l.Addr()), a.Client(""))
	defer nc.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	if err := nc.HandshakeContext(ctx); err != nil {
		t.Fatal(err)
	}
	mustHello(t, nc, "honest").ping()
}

func clientHello(t testing.TB, a authority) []byte { return firstBytes(t, a.Client("")) }

// firstBytes are those of a TLS client.
func firstBytes(t testing.TB, conf *tls.Config) []byte {
	t.Helper()
	here, there := net.Pipe()
	defer there.Close()
	go func() {
		_ = tls.Client(here, conf).Handshake() // nobody answers
	}()
	b := make([]byte, 4096)
	n, err := there.Read(b)
	if err != nil {
		t.Fatal(err)
	}
	return b[:n]
}

func TestWhoHasGoneWhileItWaitedCostsNoHandshake(t *testing.T) {
	t.Parallel()
	b, a := startTLS(t, Config{}, 0)
	release := occupy(b.handshakes)
	nc := dialTCP(t, b.Addrs()[1]).(*net.TCPConn)
	defer nc.Close()
	if _, err := nc.Write(clientHello(t, a)); err != nil {
		t.Fatal(err)
	}
	eventually(t, "it waits", func() bool { return b.halfOpen.waiting() == 1 })
	if err := nc.CloseWrite(); err != nil {
		t.Fatal(err)
	}
	release()
	if n, err := nc.Read(make([]byte, 1)); n != 0 || err == nil {
		t.Errorf("got %d bytes, %v: the broker has answered", n, err)
	}
}

func TestABrokerStopsWhileClientsWaitForTheirHandshake(t *testing.T) {
	t.Parallel()
	b, a := startTLS(t, Config{ConnectTimeout: time.Hour}, 0)
	release, first := occupy(b.handshakes), clientHello(t, a)
	for range 50 {
		nc := dialTCP(t, b.Addrs()[1])
		defer nc.Close()
		if _, err := nc.Write(first); err != nil {
			t.Fatal(err)
		}
	}
	eventually(t, "they wait", func() bool { return b.halfOpen.waiting() == 50 })
	if err := b.Drain(t.Context()); err != nil {
		t.Error(err)
	}
	release() // as whoever computes does in a moment
	if err := b.Close(); err != nil {
		t.Error(err)
	}
	if n := b.halfOpen.waiting(); n != 0 {
		t.Errorf("%d connections still wait", n)
	}
}

func TestWhoHasBegunAHandshakeEndsItFirst(t *testing.T) {
	t.Parallel()
	h := &handshakes{}
	waiting := map[string]*handshakeTurn{"1st": h.enter(false), "2nd": h.enter(false), "begun": h.enter(true)}
	for _, want := range []string{"begun", "1st", "2nd"} {
		h.leave()
		for name, turn := range waiting {
			select {
			case <-turn.ready:
				if name != want {
					t.Errorf("it is the turn of %s, want %s", name, want)
				}
				delete(waiting, name)
			default:
			}
		}
	}
	h.leave()
	if h.enter(false) != nil {
		t.Error("a turn that nobody waits for is lost")
	}
}

func TestAHandshakeIsBounded(t *testing.T) {
	t.Parallel()
	b, a := startTLS(t, Config{}, 0)
	a.Issue("large", 3, "", manyNames(2000)...) // 74 KB
	nc := tls.Client(dialTCP(t, b.Addrs()[1]), a.Client("large"))
	defer nc.Close()
	if _, _, err := hello(t, nc, "large"); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("got %v, want the connection closed", err)
	}
}

func TestNewHandshakesOvertakeStaleOnesButNotForever(t *testing.T) {
	t.Parallel()
	h := &handshakes{}
	stale := h.enter(false)
	stale.since = time.Now().Add(-2 * handshakeStale)
	for i := range overtakenMax + 1 {
		newest := h.enter(false)
		h.leave()
		if waits := h.cancel(newest); waits != (i == overtakenMax) {
			t.Fatalf("turn %d: the newest client still waits: %v", i, waits)
		}
	}
	if h.cancel(stale) {
		t.Error("the oldest client never had a turn")
	}
}

func TestAClosedConnectionLeavesTheQueueOfHandshakes(t *testing.T) {
	t.Parallel()
	b, a := startTLS(t, Config{}, 0)
	defer occupy(b.handshakes)()
	nc := dialTCP(t, b.Addrs()[1])
	if _, err := nc.Write(clientHello(t, a)); err != nil {
		t.Fatal(err)
	}
	eventually(t, "it waits", func() bool { return b.halfOpen.waiting() == 1 })
	nc.Close()
	eventually(t, "its place is free", func() bool { return b.halfOpen.len() == 0 })
}
