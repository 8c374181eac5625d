package tickets

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/testing/tlstest"
)

func open(t *testing.T, path string) *Keys {
	t.Helper()
	k, err := Open(path, "0123456789abcdef")
	if err != nil {
		t.Fatal(err)
	}
	return k
}

func exchange(t *testing.T, from, to *Keys, now time.Time) {
	t.Helper()
	sealed, err := from.Sealed()
	if err == nil {
		err = to.Learn(sealed, now)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// resumes connects to a server with keys, and reports whether the client did so without a whole handshake.
func resumes(t *testing.T, k *Keys, server, client *tls.Config) bool {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		if nc, err := l.Accept(); err == nil {
			_, _ = io.WriteString(tls.Server(nc, k.Config(&tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return server, nil }})), "x")
			_ = nc.Close()
		}
	}()
	nc, err := tls.Dial("tcp", l.Addr().String(), client)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	if _, err := io.ReadFull(nc, make([]byte, 1)); err != nil { // with it comes the ticket
		t.Fatal(err)
	}
	return nc.ConnectionState().DidResume
}

func TestASessionGoesOnAtAnotherNodeAndAfterARestart(t *testing.T) {
	ca := tlstest.New(t)
	ca.Issue("node", 2, "")
	server := ca.Client("node")
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		file := filepath.Join(t.TempDir(), "tickets")
		first, second := open(t, file), open(t, file+"2")
		client := ca.Client("")
		client.MaxVersion, client.ClientSessionCache = version, tls.NewLRUClientSessionCache(1)
		if resumes(t, first, server, client) {
			t.Fatal("there was nothing to resume")
		}
		exchange(t, first, second, time.Now())
		if !resumes(t, second, server, client) {
			t.Errorf("%s: not at another node", tls.VersionName(version))
		}
		if !resumes(t, open(t, file), server, client) {
			t.Errorf("%s: not after a restart", tls.VersionName(version))
		}
		asking := server.Clone()
		asking.ClientAuth = tls.RequestClientCert
		if resumes(t, first, asking, client) {
			t.Errorf("%s: a client that was not asked for a certificate resumes where it would be", tls.VersionName(version))
		}
		if resumes(t, open(t, file+"3"), server, client) {
			t.Errorf("%s: at a node of another cluster", tls.VersionName(version))
		}
	}
}

// TestNodesChangeKeysTogether: whatever key a node encrypts with, the others have heard of it, and after its life nobody
// has it.
func TestNodesChangeKeysTogether(t *testing.T) {
	dir, now := t.TempDir(), time.Now()
	nodes := []*Keys{open(t, filepath.Join(dir, "0")), open(t, filepath.Join(dir, "1")), open(t, filepath.Join(dir, "2"))}
	first := nodes[0].keys[0].Secret
	for step := range 3 * 24 * 60 {
		now = now.Add(time.Minute)
		for i, n := range nodes {
			if err := n.Turn(now); err != nil {
				t.Fatal(err)
			}
			exchange(t, n, nodes[(i+1)%3], now)
			exchange(t, nodes[(i+1)%3], n, now)
		}
		if step == 0 {
			continue
		}
		if a, b, c := nodes[0].server(0, now)[0], nodes[1].server(0, now)[0], nodes[2].server(0, now)[0]; a != b || b != c {
			t.Fatalf("after %d minutes nodes encrypt with different keys", step)
		}
		if n := len(nodes[0].keys); n > 6 {
			t.Fatalf("%d keys after %d minutes", n, step)
		}
	}
	for _, n := range nodes {
		if now.Sub(n.keys[len(n.keys)-1].Made) > Life || string(n.keys[len(n.keys)-1].Secret) == string(first) {
			t.Error("an old key is still there")
		}
	}
	if st, err := os.Stat(filepath.Join(dir, "0")); err != nil || st.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v", st, err)
	}
	if sealed, _ := nodes[0].Sealed(); errors.Is(nodes[1].Learn(sealed[1:], now), nil) {
		t.Error("a changed message is believed")
	}
}
