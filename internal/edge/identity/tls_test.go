package identity

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/auth/authority"
)

// newServer returns a certificate for the host "cluster" that is valid for a day. Its chain ends with its CA.
func newServer(t *testing.T) (server tls.Certificate, ca string) {
	a, err := authority.New(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	key, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	chain, err := a.Node(key.Public(), "cluster", nil, 24*time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	leaf, _ := pem.Decode(chain)
	root, _ := pem.Decode(a.NodesCA())
	return tls.Certificate{Certificate: [][]byte{leaf.Bytes, root.Bytes}, PrivateKey: key}, string(a.NodesCA())
}

func handshake(t *testing.T, server tls.Certificate, config *tls.Config) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	go func() {
		if conn, err := listener.Accept(); err == nil {
			defer conn.Close()
			tls.Server(conn, &tls.Config{Certificates: []tls.Certificate{server}}).Handshake()
		}
	}()
	conn, err := tls.Dial("tcp", listener.Addr().String(), config)
	if err != nil {
		return err.Error()
	}
	conn.Close()
	return "accepted"
}

func TestCertificateOfTheClusterIsVerified(t *testing.T) {
	server, ca := newServer(t)
	_, otherCA := newServer(t)
	now, unset := time.Now(), time.Unix(30, 0)
	for name, c := range map[string]struct {
		ca, host  string
		now       time.Time
		confirmed bool
		want      string
	}{
		"valid":                       {ca, "cluster", now, true, "accepted"},
		"no clock":                    {ca, "cluster", unset, false, "accepted"},
		"not yet valid":               {ca, "cluster", now.Add(-48 * time.Hour), true, "is before"},
		"expired":                     {ca, "cluster", now.Add(48 * time.Hour), true, "is after"},
		"expired at the last contact": {ca, "cluster", now.Add(48 * time.Hour), false, "is after"},
		"wrong host":                  {ca, "other", unset, false, "not other"},
		"wrong CA":                    {otherCA, "cluster", unset, false, "unknown authority"},
		"system CAs":                  {"", "cluster", now, true, "unknown authority"},
		"damaged CA":                  {ca[:100], "cluster", now, true, "enroll again"},
	} {
		if got := handshake(t, server, (&Identity{CA: c.ca}).TLS(c.host, c.now, c.confirmed)); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestPinnedCAMustHaveSignedTheCertificate(t *testing.T) {
	server, _ := newServer(t)
	other, _ := newServer(t)
	mixed := tls.Certificate{Certificate: [][]byte{other.Certificate[0], server.Certificate[1]}, PrivateKey: other.PrivateKey}
	for want, presented := range map[string]tls.Certificate{"accepted": server, "matches --ca-sha256": other, "unknown authority": mixed} {
		e := Enrollment{Fingerprint: fmt.Sprintf("SHA256:%X", sha256.Sum256(server.Certificate[1]))}
		if got := handshake(t, presented, e.pinningTLS("cluster")); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
