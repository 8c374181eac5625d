package devices

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"log/slog"
	"net"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/shard/device/credentials"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestALeftoverPasswordIsIgnoredOnlyWhereAllowed(t *testing.T) {
	trusted, stranger := newFactory(t), newFactory(t)
	roots := x509.NewCertPool()
	roots.AddCert(trusted.cert)
	for _, c := range []struct {
		name           string
		ignore         bool
		issuer         *factory
		user, password string
		wantCause      string // "" if the client logs in
	}{
		{"allowed", true, trusted, "user", "unused", ""},
		{"the password of another device", true, trusted, "pump", "secret", ""},
		{"not allowed", false, trusted, "user", "unused", "the certificate is valid"},
		{"another issuer", true, stranger, "user", "unused", "does not belong to a device"},
		{"no certificate", true, nil, "user", "unused", "password is not valid"},
	} {
		s := &shards{of: map[telemetry.ShardID]*credentials.Accounts{}}
		r := &Registry{Shards: s, Count: func() uint32 { return 8 }}
		r.Change(t.Context(), []credentials.Change{{Do: credentials.Add, Device: "pump", Credential: credentials.Credential{Shown: credentials.OfToken("secret")}}})
		l := NewLogin(slog.New(slog.DiscardHandler), r, LoginConfig{Cluster: func() string { return "c" }, IgnorePassword: c.ignore})
		l.Trust(func() *x509.CertPool { return roots })
		l.SetMode(Required)
		show := broker.Credentials{Client: "m1", Username: c.user, Password: []byte(c.password), Remote: &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1)}}
		if c.issuer != nil {
			leaf, _ := c.issuer.sign(&x509.Certificate{Subject: pkix.Name{CommonName: "m1"}})
			show.TLS = &tls.ConnectionState{PeerCertificates: []*x509.Certificate{leaf}}
		}
		name, _, err := connect(t, l, s, show)
		if c.wantCause == "" && (err != nil || name != "m1") || c.wantCause != "" && (err == nil || !strings.Contains(err.Error(), c.wantCause)) {
			t.Errorf("%s: got %q, %v; want m1, or the cause %q", c.name, name, err, c.wantCause)
		}
	}
}
