package mux

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/internal/lib/tlsfiles"
	"github.com/sluice-iot/sluice/internal/testing/tlstest"
)

// firstEvent subscribes and returns a channel with the events of one kind.
func eventsOf(m *Mux, kind EventKind) <-chan Event {
	events := make(chan Event, 100)
	m.Subscribe(func(e Event) {
		if e.Kind == kind {
			select {
			case events <- e:
			default:
			}
		}
	})
	return events
}

func TestHandshakeRefusesWithAReason(t *testing.T) {
	t.Parallel()
	cases := map[string]struct {
		a, b   func(*Config)
		reason string
	}{
		"wrong secret":  {a: func(c *Config) { c.Secret = []byte("another secret, as long") }, reason: "wrong secret"},
		"wrong cluster": {a: func(c *Config) { c.ClusterID = "red" }, b: func(c *Config) { c.ClusterID = "blue" }, reason: "wrong cluster"},
		"wrong peer":    {b: func(c *Config) { c.Self = "n1.99999999" }, reason: "wrong peer"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			none := func(*Config) {}
			if c.a == nil {
				c.a = none
			}
			if c.b == nil {
				c.b = none
			}
			d := newDirectory()
			a, b := newTestMux(t, d, peerID(0), c.a), newTestMux(t, d, peerID(1), c.b)
			d.set(peerID(1), b.Addr().String())
			b.Handle(64, echo)
			refused := eventsOf(a, Refused)
			_, err := a.Call(testContext(t), peerID(1), 64, 0, nil)
			if r := (*RefusedError)(nil); !errors.As(err, &r) || !strings.Contains(r.Reason, c.reason) || !errors.Is(err, ErrNotConnected) {
				t.Fatalf("got %v, want a refusal because of %s", err, c.reason)
			}
			if e := <-refused; e.Peer != peerID(1) || !strings.Contains(e.Err.Error(), c.reason) {
				t.Errorf("event %+v", e)
			}
			if len(b.connections()) != 0 || b.Connected(peerID(0)) {
				t.Error("the refused dialer has a connection")
			}
		})
	}
}

// TestTheSecretChangesNodeByNode: at any time, some nodes are a step ahead of the others.
func TestTheSecretChangesNodeByNode(t *testing.T) {
	t.Parallel()
	before, after := testSecret, []byte("the secret of tomorrow")
	steps := []struct{ secret, other []byte }{{before, nil}, {before, after}, {after, before}, {after, nil}}
	for i := range steps[1:] {
		d := newDirectory()
		use := func(step int) func(*Config) {
			return func(c *Config) { c.Secret, c.OtherSecret = steps[step].secret, steps[step].other }
		}
		a, b := newTestMux(t, d, peerID(0), use(i)), newTestMux(t, d, peerID(1), use(i+1))
		a.Handle(64, echo)
		b.Handle(64, echo)
		if _, err := a.Call(testContext(t), peerID(1), 64, 0, nil); err != nil {
			t.Errorf("step %d calls step %d: %v", i, i+1, err)
		}
		if _, err := b.Call(testContext(t), peerID(0), 64, 0, nil); err != nil {
			t.Errorf("step %d calls step %d: %v", i+1, i, err)
		}
	}
}

func TestClusterIDCountsOnlyWhenBothHaveOne(t *testing.T) {
	t.Parallel()
	d := newDirectory()
	a := newTestMux(t, d, peerID(0))
	b := newTestMux(t, d, peerID(1), func(c *Config) { c.ClusterID = "blue" })
	b.Handle(64, echo)
	if _, err := a.Call(testContext(t), peerID(1), 64, 0, nil); err != nil {
		t.Fatalf("a node that has not joined: %v", err)
	}
	if err := a.SetClusterID("blue"); err != nil {
		t.Fatal(err)
	}
	if _, err := a.Call(testContext(t), peerID(1), 64, 0, nil); err != nil {
		t.Fatalf("a node of the same cluster: %v", err)
	}
	down := eventsOf(a, Down)
	if err := a.SetClusterID("red"); err != nil {
		t.Fatal(err)
	}
	<-down
	eventually(t, "the connections to end", func() bool { return !a.Connected(peerID(1)) && !b.Connected(peerID(0)) })
	if _, err := a.Call(testContext(t), peerID(1), 64, 0, nil); !errors.Is(err, ErrNotConnected) {
		t.Errorf("a node of another cluster: %v", err)
	}
	if a.SetClusterID(strings.Repeat("x", 200)) == nil {
		t.Error("200 bytes of cluster id: no error")
	}
}

func TestStrangersAreCutOff(t *testing.T) {
	t.Parallel()
	d := newDirectory()
	a := newTestMux(t, d, peerID(0), func(c *Config) { c.DialTimeout = 300 * time.Millisecond })
	b := newTestMux(t, d, peerID(1), func(c *Config) { c.DialTimeout = 5 * time.Second })
	a.Handle(64, echo)
	valid := hello{dialer: peerID(1), target: peerID(0)}
	var framed bytes.Buffer
	if err := writeMessage(&framed, valid.encode()); err != nil {
		t.Fatal(err)
	}
	noProof := append(framed.Bytes(), append([]byte{33, 0, 0}, make([]byte, 32)...)...)
	for name, bytes := range map[string][]byte{
		"silence": nil, "http": []byte("GET / HTTP/1.1\r\n\r\n"), "long length": {0xff, 0xff, 1, 2}, "no length": {0, 0},
		"half a hello": framed.Bytes()[:20], "wrong proof": noProof, "frame": make([]byte, headerBytes),
	} {
		nc, err := net.Dial("tcp", a.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := nc.Write(bytes); err != nil {
			t.Fatal(err)
		}
		_ = nc.SetReadDeadline(time.Now().Add(10 * time.Second))
		buf := make([]byte, 4096)
		for err = nil; err == nil; {
			_, err = nc.Read(buf)
		}
		if ne := net.Error(nil); errors.As(err, &ne) && ne.Timeout() {
			t.Errorf("%s: still connected after 10 s", name)
		}
		_ = nc.Close()
	}
	eventually(t, "a call of a peer after the strangers", func() bool { // its handshake has only 300 ms, too
		_, err := b.Call(testContext(t), peerID(0), 64, 0, nil)
		return err == nil
	})
}

func FuzzHandshake(f *testing.F) {
	h := hello{purpose: purposeStream, dialer: peerID(0), target: peerID(1), cluster: "blue"}
	c := challenge{acceptor: peerID(1), cluster: "blue"}
	f.Add(h.encode())
	f.Add(append(c.encode(), make([]byte, 32)...))
	f.Fuzz(func(t *testing.T, b []byte) {
		if h, err := decodeHello(b); err == nil && !bytes.Equal(h.encode(), b) && len(h.encode()) > len(b) {
			t.Errorf("hello %x came back as %x", b, h.encode())
		}
		if c, signed, proof, err := decodeChallenge(b); err == nil {
			if len(signed)+len(proof) != len(b) || len(c.acceptor) > len(b) {
				t.Errorf("challenge %x", b)
			}
		}
	})
}

// certified makes a mux show the certificate of a node.
func certified(t *testing.T, a *tlstest.Authority, node string) func(*Config) {
	t.Helper()
	a.Issue(node, 2, "")
	files := tlsfiles.Files{Cert: a.Path(node + ".pem"), Key: a.Path(node + ".key"), ClientCA: a.Path("ca.pem")}
	server, client, err := files.Mutual(slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return func(c *Config) { c.TLSServer, c.TLSClient = server, client }
}

func TestMutualTLSBindsCertificateToNode(t *testing.T) {
	t.Parallel()
	ca, d := tlstest.New(t), newDirectory()
	patient := func(c *Config) { c.DialTimeout, c.QuickDial = 10*time.Second, 10*time.Second }
	a := newTestMux(t, d, peerID(0), certified(t, ca, "n0"), patient)
	b := newTestMux(t, d, peerID(1), certified(t, ca, "n1"), patient)
	thief := newTestMux(t, d, peerID(2), certified(t, ca, "n1"), patient)
	b.Handle(64, echo)
	if got, err := a.Call(testContext(t), peerID(1), 64, 0, make([]byte, 1<<20)); err != nil || len(got) != 1<<20 {
		t.Fatalf("call over tls: %d bytes, %v", len(got), err)
	}
	if _, err := thief.Call(testContext(t), peerID(1), 64, 0, nil); err == nil || !strings.Contains(err.Error(), "certificate") {
		t.Errorf("n2 with the certificate of n1: %v", err)
	}
	if _, err := a.Call(testContext(t), peerID(2), 64, 0, nil); err == nil || !strings.Contains(err.Error(), "certificate") {
		t.Errorf("call to n2, which has the certificate of n1: %v", err)
	}
}

func TestWhyTwoNodesHaveNoTLSSessionIsTold(t *testing.T) {
	t.Parallel()
	ca, other, d := tlstest.New(t), tlstest.New(t), newDirectory()
	patient := func(c *Config) { c.DialTimeout, c.QuickDial = 10*time.Second, 10*time.Second }
	newTestMux(t, d, peerID(0), certified(t, ca, "n0"), patient)
	newTestMux(t, d, peerID(1), patient)
	newTestMux(t, d, peerID(3), certified(t, other, "n3"), patient)
	for _, c := range []struct {
		from, to int
		want     string
	}{{0, 1, oneSided}, {1, 0, oneSided}, {3, 0, "certificate signed by unknown authority"}} {
		m := newTestMux(t, d, peerID(4+c.from), patient, func(cfg *Config) {
			if c.from != 1 {
				certified(t, map[int]*tlstest.Authority{0: ca, 3: other}[c.from], fmt.Sprintf("n%d", 4+c.from))(cfg)
			}
		})
		if _, err := m.Call(testContext(t), peerID(c.to), 64, 0, nil); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("n%d to n%d: %v, want %s", c.from, c.to, err, c.want)
		}
	}
}

// TestCertificateThatOthersDoNotAcceptIsTold: its owner trusts the others.
func TestCertificateThatOthersDoNotAcceptIsTold(t *testing.T) {
	t.Parallel()
	ca, d := tlstest.New(t), newDirectory()
	patient := func(c *Config) { c.DialTimeout, c.QuickDial = 10*time.Second, 10*time.Second }
	newTestMux(t, d, peerID(0), certified(t, ca, "n0"), patient)
	expired := newTestMux(t, d, peerID(1), patient, func(c *Config) {
		certified(t, ca, "n1")(c)
		ca.IssueAs("n1", func(cert *x509.Certificate) { cert.NotAfter = time.Now().Add(-time.Minute) })
		files := tlsfiles.Files{Cert: ca.Path("n1.pem"), Key: ca.Path("n1.key"), ClientCA: ca.Path("ca.pem")}
		var err error
		if c.TLSServer, c.TLSClient, err = files.Mutual(slog.New(slog.DiscardHandler)); err != nil {
			t.Fatal(err)
		}
	})
	if _, err := expired.Call(testContext(t), peerID(0), 64, 0, nil); err == nil || !strings.Contains(err.Error(), "does not accept this node's certificate") {
		t.Errorf("a call with an expired certificate: %v", err)
	}
}

// TestExpiredCertificateOfAPeerIsAFewLines: nodes try again for as long as it lasts.
func TestExpiredCertificateOfAPeerIsAFewLines(t *testing.T) {
	t.Parallel()
	ca, d := tlstest.New(t), newDirectory()
	var said bytes.Buffer
	log := obs.NewLog(&said, obs.Text, slog.LevelInfo)
	start := func(i int, left time.Duration) *Mux {
		name := fmt.Sprintf("n%d", i)
		ca.IssueAs(name, func(c *x509.Certificate) { c.NotAfter = time.Now().Add(left) })
		files := tlsfiles.Files{Cert: ca.Path(name + ".pem"), Key: ca.Path(name + ".key"), ClientCA: ca.Path("ca.pem")}
		cfg := Config{Self: peerID(i), Listen: "127.0.0.1:0", Secret: testSecret, DialTimeout: 10 * time.Second, RedialMax: 20 * time.Millisecond}
		var err error
		if cfg.TLSServer, cfg.TLSClient, err = files.Mutual(slog.New(slog.DiscardHandler)); err != nil {
			t.Fatal(err)
		}
		m, err := New(slog.New(log), nil, cfg, d)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = m.Close() })
		d.set(peerID(i), m.Addr().String())
		return m
	}
	good, expired := start(0, time.Hour), start(1, -time.Minute)
	for _, m := range []*Mux{good, expired} {
		refused := eventsOf(m, Refused)
		m.Connect(peerID(0))
		m.Connect(peerID(1))
		for range 50 {
			<-refused
		}
	}
	_ = good.Close()
	_ = expired.Close()
	log.Close()
	if lines := strings.Count(said.String(), "\n"); lines > 20 {
		t.Errorf("%d lines about 100 refusals and more:\n%s", lines, said.String())
	}
}

func TestEvictedPeerIsCutOffAndTold(t *testing.T) {
	t.Parallel()
	d := newDirectory()
	a, b := newTestMux(t, d, peerID(0)), newTestMux(t, d, peerID(1))
	d.set(peerID(0), a.Addr().String())
	d.set(peerID(1), b.Addr().String())
	a.Handle(64, echo)
	b.Handle(64, echo)
	ctx := testContext(t)
	for _, call := range []func() error{
		func() error { _, err := a.Call(ctx, peerID(1), 64, 0, nil); return err },
		func() error { _, err := b.Call(ctx, peerID(0), 64, 0, nil); return err },
	} {
		if err := call(); err != nil {
			t.Fatal(err)
		}
	}
	refused := eventsOf(a, Refused)
	b.SetEvicted(map[string]bool{peerID(0): true})
	r := (*RefusedError)(nil)
	if e := <-refused; !errors.As(e.Err, &r) || !r.Evicted {
		t.Errorf("it is told %v, want that it was evicted", e.Err)
	}
	if _, err := b.Call(ctx, peerID(0), 64, 0, nil); !errors.Is(err, ErrNotConnected) {
		t.Errorf("call of an evicted peer: %v, want %v", err, ErrNotConnected)
	}
	eventually(t, "neither has a connection", func() bool { return !a.Connected(peerID(1)) && !b.Connected(peerID(0)) && len(b.connections()) == 0 })
}
