package authority

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/testing/tlstest"
)

var secret = []byte("0123456789abcdef")

func newAuthority(t testing.TB) *Authority {
	t.Helper()
	a, err := New(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func newKey(t testing.TB, curve elliptic.Curve) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(curve, rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

func parsed(t testing.TB, text []byte) *x509.Certificate {
	t.Helper()
	block, _ := pem.Decode(text)
	if block == nil {
		t.Fatalf("no PEM: %q", text)
	}
	c, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// accepts reports whether one who trusts ca takes a certificate for a purpose.
func accepts(ca []byte, c *x509.Certificate, use x509.ExtKeyUsage) bool {
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(ca)
	_, err := c.Verify(x509.VerifyOptions{Roots: pool, KeyUsages: []x509.ExtKeyUsage{use}})
	return err == nil
}

func TestNoDevicePassesForANode(t *testing.T) {
	a := newAuthority(t)
	device, err := a.Device(newKey(t, elliptic.P256()).Public(), "n0", time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	node, err := a.Node(newKey(t, elliptic.P256()).Public(), "n0", []string{"n0.example.net", "10.0.0.1", "n0"}, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	d, n := parsed(t, device), parsed(t, node)
	for _, c := range []struct {
		what string
		ca   []byte
		cert *x509.Certificate
		use  x509.ExtKeyUsage
		want bool
	}{
		{"device as device", a.DevicesCA(), d, x509.ExtKeyUsageClientAuth, true}, {"device as node", a.NodesCA(), d, x509.ExtKeyUsageClientAuth, false},
		{"device as server", a.DevicesCA(), d, x509.ExtKeyUsageServerAuth, false}, {"node as device", a.DevicesCA(), n, x509.ExtKeyUsageClientAuth, false},
		{"node as server", a.NodesCA(), n, x509.ExtKeyUsageServerAuth, true}, {"node as client of nodes", a.NodesCA(), n, x509.ExtKeyUsageClientAuth, true},
	} {
		if got := accepts(c.ca, c.cert, c.use); got != c.want {
			t.Errorf("%s: %v", c.what, got)
		}
	}
	if d.Subject.CommonName != "n0" || d.SerialNumber.BitLen() < 64 || d.SerialNumber.Cmp(n.SerialNumber) == 0 || d.IsCA {
		t.Errorf("%s %v %v", d.Subject, d.SerialNumber, d.IsCA)
	}
	for _, host := range []string{"n0", "n0.example.net", "10.0.0.1"} {
		if err := n.VerifyHostname(host); err != nil {
			t.Error(err)
		}
	}
	if len(n.DNSNames) != 2 {
		t.Errorf("names: %v", n.DNSNames)
	}
}

func TestCertificatesEndWithTheirAuthority(t *testing.T) {
	a := newAuthority(t)
	key := newKey(t, elliptic.P256()).Public()
	if c, err := a.Device(key, "d", 100*366*24*time.Hour); err != nil || !parsed(t, c).NotAfter.Equal(a.devices[0].cert.NotAfter) {
		t.Errorf("a century: %v", err)
	}
	old, err := New(time.Now().Add(-2 * life))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := old.Device(key, "d", time.Hour); err == nil || !strings.Contains(err.Error(), "has expired (") {
		t.Errorf("of an authority that has ended: %v", err)
	}
	for _, bad := range []struct {
		id   string
		life time.Duration
	}{{"d", 0}, {"d", -time.Hour}, {"", time.Hour}, {"a/b", time.Hour}, {"+", time.Hour}} {
		if c, err := a.Device(key, bad.id, bad.life); err == nil {
			t.Errorf("%+v: %s", bad, c)
		}
	}
}

func TestOnlyTheSecretOpensAnAuthority(t *testing.T) {
	a := newAuthority(t)
	text, err := a.Seal(secret)
	if err != nil {
		t.Fatal(err)
	}
	k := NewKeeper(string(secret))
	if _, err := k.Authority(); !errors.Is(err, ErrNone) {
		t.Errorf("none yet: %v", err)
	}
	if err := errors.Join(Check(map[string]string{Kind: text}, Kind), k.Use(map[string]string{Kind: text})); err != nil {
		t.Fatal(err)
	}
	again, err := k.Authority()
	if err != nil || string(again.NodesCA()) != string(a.NodesCA()) {
		t.Fatal(err)
	}
	c, err := again.Device(newKey(t, elliptic.P384()).Public(), "d", time.Hour)
	if err != nil || !accepts(a.DevicesCA(), parsed(t, c), x509.ExtKeyUsageClientAuth) {
		t.Errorf("issued by the one that was sealed: %v", err)
	}
	if _, err := Open(text, []byte("another secret of 16")); err == nil || !strings.Contains(err.Error(), "another cluster.secret") {
		t.Errorf("with another secret: %v", err)
	}
	d, err := parse(text)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := open(d.Devices, secret, "nodes"); err == nil {
		t.Error("the key for devices opens as the one for nodes")
	}
	for _, bad := range []string{"", "{}", "[]", `{"nodes":[{}],"devices":[]}`} {
		if Check(map[string]string{Kind: bad}, Kind) == nil {
			t.Errorf("%q is a document", bad)
		}
	}
	if err := k.Use(nil); err != nil {
		t.Error(err)
	}
	if _, err := k.Authority(); !errors.Is(err, ErrNone) {
		t.Errorf("removed: %v", err)
	}
}

func request(t testing.TB, key crypto.Signer) []byte {
	t.Helper()
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{Subject: pkix.Name{CommonName: "whatever"}}, key)
	if err != nil {
		t.Fatal(err)
	}
	return der
}

func TestRequestsProveTheirKey(t *testing.T) {
	strong, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	weak, err := rsa.GenerateKey(rand.Reader, 1024)
	if err != nil {
		t.Fatal(err)
	}
	_, edwards, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	good := request(t, newKey(t, elliptic.P256()))
	forged := append([]byte{}, good...)
	forged[len(forged)-1] ^= 1
	for name, c := range map[string]struct {
		text []byte
		want string
	}{
		"P-256": {good, ""}, "PEM": {pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: good}), ""},
		"P-384": {request(t, newKey(t, elliptic.P384())), ""}, "RSA": {request(t, strong), ""}, "Ed25519": {request(t, edwards), ""},
		"RSA of 1024 bits": {request(t, weak), "2048"}, "P-521": {request(t, newKey(t, elliptic.P521())), "P-256 or P-384"},
		"forged": {forged, "its own key"}, "nothing": {nil, "read the certificate signing request"}, "large": {make([]byte, RequestBytesMax+1), "the limit is"},
		"a certificate": {pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: good}), "openssl req"},
	} {
		r, err := ParseRequest(c.text)
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) || err == nil && r == nil {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
	}
}

func FuzzParseRequest(f *testing.F) {
	f.Add(request(f, newKey(f, elliptic.P256())))
	f.Fuzz(func(t *testing.T, text []byte) {
		if r, err := ParseRequest(text); err == nil && CheckKey(r.PublicKey) != nil {
			t.Error("a key that is none is accepted")
		}
	})
}

// BenchmarkDevice reads a request and issues the certificate, on all cores.
func BenchmarkDevice(b *testing.B) {
	a := newAuthority(b)
	text := request(b, newKey(b, elliptic.P256()))
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			r, err := ParseRequest(text)
			if err == nil {
				_, err = a.Device(r.PublicKey, "lamp-1", time.Hour)
			}
			if err != nil {
				b.Error(err)
			}
		}
	})
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "certificates/s")
}

// TestAnAuthorityOfTheOperatorsSigns: one in the middle of a chain, whose root is what others trust.
func TestAnAuthorityOfTheOperatorsSigns(t *testing.T) {
	root := tlstest.New(t)
	middle := root.Under("middle")
	read := func(path string) []byte {
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	top, cert, key := read(root.Path("ca.pem")), read(root.Path("middle.pem")), read(root.Path("middle.key"))
	a, err := NewWith(time.Now(), &Own{slices.Concat(cert, top), key}, nil)
	if err != nil {
		t.Fatal(err)
	}
	text, err := a.Seal(secret)
	if err != nil {
		t.Fatal(err)
	}
	if a, err = Open(text, secret); err != nil {
		t.Fatal(err)
	}
	chain, err := a.Node(newKey(t, elliptic.P256()).Public(), "n0", nil, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	between, roots := x509.NewCertPool(), x509.NewCertPool()
	between.AppendCertsFromPEM(chain)
	roots.AppendCertsFromPEM(top)
	if _, err := parsed(t, chain).Verify(x509.VerifyOptions{Roots: roots, Intermediates: between}); err != nil {
		t.Errorf("one who trusts the root: %v", err)
	}
	root.Issue("leaf", 7, "")
	for what, own := range map[string]*Own{
		"may not sign":    {read(root.Path("leaf.pem")), read(root.Path("leaf.key"))},
		"matching":        {cert, read(root.Path("leaf.key"))},
		"order the chain": {slices.Concat(cert, read(middle.Path("ca.pem"))), key},
		"unencrypted":     {cert, nil},
	} {
		if _, err := NewWith(time.Now(), nil, own); err == nil || !strings.Contains(err.Error(), what) {
			t.Errorf("%q: %v", what, err)
		}
	}
	if _, err := NewWith(time.Now(), &Own{cert, key}, &Own{cert, key}); err == nil {
		t.Error("one authority signs nodes and devices")
	}
	if _, err := NewWith(time.Now().Add(48*time.Hour), &Own{cert, key}, nil); err == nil || !strings.Contains(err.Error(), "renew it first") {
		t.Errorf("expired: %v", err)
	}
}
