package devices

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	josejwt "github.com/go-jose/go-jose/v4/jwt"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/internal/auth/jwt"
	"github.com/sluice-iot/sluice/internal/auth/webhook"
	"github.com/sluice-iot/sluice/shard/device/credentials"
	"github.com/sluice-iot/sluice/telemetry"
)

// TestTheFirstWayThatFitsDecides has the table of docs/guides/security/devices.md, in its order, and what devices show at the
// same time. Over HTTP there is no client id, and no CONNECT that would take the proof to a shard.
func TestTheFirstWayThatFitsDecides(t *testing.T) {
	company, makers := newFactory(t), newFactory(t)
	hook := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprintf(w, `{"isAuthenticated":%v,"principalId":"valve"}`, r.URL.Path == "/mine")
	}))
	defer hook.Close()
	function, err := webhook.New(slog.New(slog.DiscardHandler), webhook.Config{URL: hook.URL + "/{name}"})
	if err != nil {
		t.Fatal(err)
	}
	set, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: &company.key.PublicKey, KeyID: "k"}}})
	if err != nil {
		t.Fatal(err)
	}
	keys := filepath.Join(t.TempDir(), "keys.json")
	if err := os.WriteFile(keys, set, 0o600); err != nil {
		t.Fatal(err)
	}
	verifier, err := jwt.New(slog.New(slog.DiscardHandler), jwt.Config{Keys: keys, Algorithms: []string{"ES256"}, Exclusive: true, LifetimeMax: 24 * time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: jose.JSONWebKey{Key: company.key, KeyID: "k"}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	token := func(device string, lives time.Duration) string {
		text, err := josejwt.Signed(signer).Claims(map[string]any{"sub": device, "exp": time.Now().Add(lives).Unix()}).Serialize()
		if err != nil {
			t.Fatal(err)
		}
		return text
	}

	s := &shards{of: map[telemetry.ShardID]*credentials.Accounts{}}
	r := &Registry{Shards: s, Count: func() uint32 { return 8 }}
	l := NewLogin(slog.New(slog.DiscardHandler), r, LoginConfig{Cluster: func() string { return "c" }, Names: broker.CertificateIdentity{Name: "common_name"},
		Tokens: TokensConfig{Verifier: verifier, Issuer: true, Claim: "sub"}, Function: FunctionConfig{Function: function}})
	trusted := x509.NewCertPool()
	trusted.AddCert(company.cert)
	l.Trust(func() *x509.CertPool { return trusted })
	if err := l.UseAuthorities(map[string]string{"makers": makers.document()}, nil); err != nil {
		t.Fatal(err)
	}
	l.SetMode(Required)
	go l.Run(t.Context())

	named := func(by *factory, name string) *tls.ConnectionState {
		c, _ := by.sign(&x509.Certificate{Subject: pkix.Name{CommonName: name}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
		return &tls.ConnectionState{PeerCertificates: []*x509.Certificate{c}}
	}
	lamp, press, both := named(newFactory(t), "AWS IoT Certificate"), named(company, "press"), named(company, "press")
	expired := &tls.ConnectionState{PeerCertificates: []*x509.Certificate{{Raw: []byte("old"), NotAfter: time.Now().Add(-time.Second)}}}
	secret := credentials.NewToken()
	for device, shown := range map[string]credentials.Shown{"lamp": credentials.OfCertificate(lamp.PeerCertificates[0].Raw), "hall": credentials.OfCertificate(both.PeerCertificates[0].Raw),
		"pump": credentials.OfToken(secret), "fan": credentials.OfPassword("c", "fan", "hunter2")} {
		if done := r.Change(t.Context(), []credentials.Change{{Do: credentials.Add, Device: device, Credential: credentials.Credential{Shown: shown}}}); done[0].Err != nil {
			t.Fatal(done[0].Err)
		}
	}

	const sdk = "?SDK=IoTDeviceSDK/JS&Platform=Unix&Metadata=(CRTVersion=1.33.3)"
	for i, c := range []struct {
		what                   string
		shown                  *tls.ConnectionState
		client, user, password string
		want, overHTTP         string // "!" is refused
	}{
		{"an expired certificate, and a token that is good", expired, "pump", "", secret, "!", "!"},
		{"an authoriser, and the certificate of another device", lamp, "tool", "bob?x-amz-customauthorizer-name=mine", "x", "valve", "valve"},
		{"an authoriser that says no, and a certificate that is good", lamp, "lamp", "bob?x-amz-customauthorizer-name=other", "x", "!", "!"},
		{"a JWT, and the certificate of another device", lamp, "tool", "unused", token("drill", time.Hour), "drill", "drill"},
		{"a JWT as the user name", nil, "drill", token("drill", time.Hour), "", "drill", "drill"},
		{"a JWT as the user name, with what SDKs say", nil, "drill", token("drill", time.Hour) + sdk, "", "drill", "drill"},
		{"a JWT and the id of a registered device", nil, "lamp", "", token("drill", time.Hour), "!", "drill"},
		{"a JWT that has ended, and a certificate that is good", lamp, "lamp", "", token("lamp", -time.Hour), "!", "!"},
		{"a user name with its token, and the certificate of another device", lamp, "tool", "pump", secret, "pump", "pump"},
		{"the same with what SDKs say", lamp, "tool", "pump" + sdk, secret, "pump", "pump"},
		{"a user name with its password", nil, "tool", "fan", "hunter2", "fan", "fan"},
		{"a user name with a wrong password, and a certificate that is good", lamp, "lamp", "fan", "guess", "!", "!"},
		{"a user name that is no device, with the password of the client id", nil, "fan", "fleet", "hunter2", "fan", "!"},
		{"a user name that is no device, with a password, and a certificate", lamp, "lamp", "fleet", "x", "lamp", "lamp"},
		{"a token and no user name", nil, "pump", "", secret, "pump", "pump"},
		{"a token and the id of another device", nil, "lamp", "", secret, "!", "pump"},
		{"a certificate that is registered, with what SDKs say", lamp, "lamp", sdk, "", "lamp", "lamp"},
		{"the same with another client id", lamp, "sdk-1-4711", sdk, "", "lamp", "lamp"},
		{"a certificate with a name, registered for the client id", both, "hall", "", "", "hall", "press"},
		{"the same with another client id", both, "tool", "", "", "press", "press"},
		{"a certificate with a name", press, "press", sdk, "", "press", "press"},
		{"a certificate with a name, and another client id", press, "tool", "", "", "press", "press"},
		{"a certificate of the factory", makers.lamp("7"), "tool", sdk, "", "lamp-7", "lamp-7"},
		{"a certificate of somebody else", named(newFactory(t), "press"), "press", "", "", "!", "!"},
		{"what SDKs say, and nothing else", nil, "lamp", sdk, "", "!", "!"},
	} {
		show := broker.Credentials{Client: c.client, Username: c.user, Password: []byte(c.password), TLS: c.shown,
			Remote: &net.TCPAddr{IP: net.IPv4(192, 0, 2, byte(i))}} // who is wrong again and again has to wait
		got, _, err := connect(t, l, s, show)
		if refused := c.want == "!"; refused != (err != nil) || !refused && got != c.want {
			t.Errorf("%s: %q, %v; want %q", c.what, got, err, c.want)
		}
		show.Client, show.Assigned, show.Final = "", true, true
		id, err := l.Authenticate(t.Context(), show)
		if refused := c.overHTTP == "!"; refused != (err != nil) || !refused && id.Name != c.overHTTP {
			t.Errorf("%s, over HTTP: %q, %v; want %q", c.what, id.Name, err, c.overHTTP)
		}
	}
}

// TestPoliciesDecideAboutWhoIsProven: whoever only claims to be a device is refused by the login, and is not learned.
func TestPoliciesDecideAboutWhoIsProven(t *testing.T) {
	s := &shards{of: map[telemetry.ShardID]*credentials.Accounts{}}
	r := &Registry{Shards: s, Count: func() uint32 { return 8 }}
	l := NewLogin(slog.New(slog.DiscardHandler), r, LoginConfig{Cluster: func() string { return "c" }})
	token := credentials.NewToken()
	for device, shown := range map[string]credentials.Shown{"pump": credentials.OfToken(token), "fan": credentials.OfPassword("c", "fan", "hunter2"), "lamp": credentials.OfToken("lamp")} {
		r.Change(t.Context(), []credentials.Change{{Do: credentials.Add, Device: device, Credential: credentials.Credential{Shown: shown}}})
	}
	for _, c := range []struct {
		what                   string
		mode                   Mode
		client, user, password string
		only                   string // whom policies let in
		want                   string // who comes in, or whom policies refuse; "" is refused by the login
		in                     bool
	}{
		{"a device", Required, "pump", "", token, "", "pump", false},
		{"a device with a password", Required, "fan", "", "hunter2", "", "fan", false},
		{"a device with another client id", Required, "tool", "pump", token, "", "pump", false},
		{"who claims to be one", Required, "pump", "", credentials.NewToken(), "", "", false},
		{"who guesses its password", Required, "fan", "", "guess", "", "", false},
		{"a client id that only this device may have", Required, "tool", "", token, "pump", "pump", true},
		{"a new client", Learn, "new", "", "x", "", "new", false},
		{"a new client with a shared user name", Learn, "new", "fleet", "x", "", "new", false},
		{"a registered one with something else", Learn, "lamp", "", "x", "", "", false},
	} {
		l.SetMode(c.mode)
		got, _, err := connectAs(t, l, s, broker.Credentials{Client: c.client, Username: c.user, Password: []byte(c.password)}, func(identity string) bool { return identity == c.only })
		if got != c.want || (err == nil) != c.in || errors.Is(err, errPolicy) != (c.want != "" && !c.in) {
			t.Errorf("%s: %q, %v; want %q", c.what, got, err, c.want)
		}
	}
	if a, err := r.Account(t.Context(), "new"); err == nil {
		t.Errorf("learned although policies refuse it: %+v", a)
	}
}
