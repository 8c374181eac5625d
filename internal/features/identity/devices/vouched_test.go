package devices

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"log/slog"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	josejwt "github.com/go-jose/go-jose/v4/jwt"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/internal/auth/jwt"
	"github.com/sluice-iot/sluice/internal/auth/trust"
	"github.com/sluice-iot/sluice/internal/auth/webhook"
	"github.com/sluice-iot/sluice/shard/device/credentials"
	"github.com/sluice-iot/sluice/telemetry"
)

// factory is an authority that signs lamps.
type factory struct {
	t    *testing.T
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

func newFactory(t *testing.T) *factory {
	f := &factory{t: t}
	f.cert, f.key = f.sign(&x509.Certificate{Subject: pkix.Name{CommonName: "factory"}, IsCA: true, BasicConstraintsValid: true})
	return f
}

func (f *factory) sign(c *x509.Certificate) (*x509.Certificate, *ecdsa.PrivateKey) {
	f.t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		f.t.Fatal(err)
	}
	c.SerialNumber, c.NotBefore, c.NotAfter = big.NewInt(time.Now().UnixNano()), time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	parent, by := f.cert, f.key
	if parent == nil {
		parent, by = c, key
	}
	der, err := x509.CreateCertificate(rand.Reader, c, parent, &key.PublicKey, by)
	if err != nil {
		f.t.Fatal(err)
	}
	out, err := x509.ParseCertificate(der)
	if err != nil {
		f.t.Fatal(err)
	}
	return out, key
}

func (f *factory) lamp(serial string) *tls.ConnectionState {
	c, _ := f.sign(&x509.Certificate{Subject: pkix.Name{CommonName: "Lamp", SerialNumber: serial}})
	return &tls.ConnectionState{PeerCertificates: []*x509.Certificate{c}}
}

func (f *factory) document() string {
	b, err := json.Marshal(trust.Authority{Certificate: string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: f.cert.Raw})), Device: "lamp-{serialNumber}"})
	if err != nil {
		f.t.Fatal(err)
	}
	return string(b)
}

// TestAnAuthorityBringsDevicesIn: in all modes, with one question more for good than any registered device needs.
func TestAnAuthorityBringsDevicesIn(t *testing.T) {
	s := &shards{of: map[telemetry.ShardID]*credentials.Accounts{}}
	r := &Registry{Shards: s, Count: func() uint32 { return 8 }}
	l := NewLogin(slog.New(slog.DiscardHandler), r, LoginConfig{Cluster: func() string { return "c" }})
	f, stranger := newFactory(t), newFactory(t)
	if err := l.UseAuthorities(map[string]string{"factory": f.document()}, nil); err != nil {
		t.Fatal(err)
	}
	one, two, three, four := f.lamp("1"), f.lamp("2"), f.lamp("3"), f.lamp("4")
	r.Change(t.Context(), []credentials.Change{{Do: credentials.Add, Device: "lamp-3", Credential: credentials.Credential{Shown: credentials.OfToken("x")}}, {Do: credentials.Disable, Device: "lamp-3"}})
	for _, c := range []struct {
		what  string
		mode  Mode
		show  broker.Credentials
		want  string // "!" is refused
		asked int
	}{
		{"the first connection", Required, broker.Credentials{Client: "lamp-1", TLS: one}, "lamp-1", 1},
		{"the next one", Required, broker.Credentials{Client: "lamp-1", TLS: one}, "lamp-1", 0},
		{"another client id", Required, broker.Credentials{Client: "tool", TLS: two}, "lamp-2", 1},
		{"the next one", Required, broker.Credentials{Client: "tool", TLS: two}, "lamp-2", 2},
		{"the id of another device", Required, broker.Credentials{Client: "lamp-1", TLS: two}, "!", 2},
		{"a disabled device", Required, broker.Credentials{Client: "lamp-3", TLS: three}, "!", 1},
		{"a stranger", Required, broker.Credentials{Client: "lamp-5", TLS: stranger.lamp("5")}, "!", 1},
		{"while devices are learned", Learn, broker.Credentials{Client: "anything", TLS: four}, "lamp-4", 0},
	} {
		l.SetMode(c.mode)
		c.show.Remote = &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 1}
		got, asked, err := connect(t, l, s, c.show)
		if refused := c.want == "!"; refused != (err != nil) || !refused && (got != c.want || asked != c.asked) {
			t.Errorf("%s: %q after %d questions, %v; want %q after %d", c.what, got, asked, err, c.want, c.asked)
		}
	}
	list := l.Refusals("lamp-5")
	if len(list) != 1 || !strings.Contains(list[0].Cause, "CN=factory") || !strings.Contains(list[0].Remedy, "--fingerprint") || list[0].Address != "192.0.2.1" {
		t.Errorf("refusals %+v", list)
	}
}

// TestAFunctionVouchesForClients: not for devices that have credentials of their own, unless it names them.
func TestAFunctionVouchesForClients(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer := map[string]string{
			"/policies": `"principalId":"x","policyDocuments":["{\"Statement\":{\"Effect\":\"Allow\",\"Action\":\"iot:Connect\",\"Resource\":\"*\"}}"]`, "/device": `"principalId":"pump"`,
			"/none": `"principalId":"x","policyDocuments":[]`, "/strange": `"policyDocuments":[{"Statement":{"Effect":"Allow","Action":"s3:Get","Resource":"*"}}]`,
		}[r.URL.Path]
		_, _ = fmt.Fprintf(w, `{"isAuthenticated":%v,%s}`, answer != "", strings.TrimPrefix(answer+`,"disconnectAfterInSeconds":300`, ","))
	}))
	defer srv.Close()
	f, err := webhook.New(slog.New(slog.DiscardHandler), webhook.Config{URL: srv.URL + "/{name}"})
	if err != nil {
		t.Fatal(err)
	}
	s := &shards{of: map[telemetry.ShardID]*credentials.Accounts{}}
	r := &Registry{Shards: s, Count: func() uint32 { return 8 }}
	l := NewLogin(slog.New(slog.DiscardHandler), r, LoginConfig{Cluster: func() string { return "c" }, Function: FunctionConfig{Function: f}})
	l.SetMode(Required)
	r.Change(t.Context(), []credentials.Change{{Do: credentials.Add, Device: "pump", Credential: credentials.Credential{Shown: credentials.OfToken("x")}}})
	for _, c := range []struct{ client, name, want string }{
		{"lamp", "policies", "lamp"}, {"pump", "policies", "!"}, {"pump", "device", "pump"}, {"tool", "device", "pump"}, {"lamp", "strange", "!"}, {"lamp", "nobody", "!"},
	} {
		got, _, err := connect(t, l, s, broker.Credentials{Client: c.client, Username: "u?x-amz-customauthorizer-name=" + c.name})
		if refused := c.want == "!"; refused != (err != nil) || !refused && got != c.want {
			t.Errorf("%s with %s: %q, %v; want %q", c.client, c.name, got, err, c.want)
		}
	}
	r.Change(t.Context(), []credentials.Change{{Do: credentials.Disable, Device: "pump"}})
	for _, c := range []broker.Credentials{{Client: "pump"}, {Client: "tool"}, {Client: "auto-1", Assigned: true}, {Assigned: true, Final: true}} { // the last one is over HTTP
		c.Username = "u?x-amz-customauthorizer-name=device"
		if got, _, err := connect(t, l, s, c); err == nil {
			t.Errorf("a disabled device is let in as %q: %+v", got, c)
		}
	}
	id, err := l.Authenticate(t.Context(), broker.Credentials{Client: "lamp", Username: "u?x-amz-customauthorizer-name=none"})
	if err != nil || id.Terms.Policies == nil || len(id.Terms.Policies) != 0 || time.Until(id.Terms.Until) > 300*time.Second {
		t.Errorf("no policies allow nothing: %+v, %v", id.Terms, err)
	}
}

func TestRefusalsTakeNoMoreMemory(t *testing.T) {
	x := newRefusals(slog.New(slog.DiscardHandler))
	add := func(client, address string) {
		x.add(client, &net.TCPAddr{IP: net.ParseIP(address), Port: 1}, refuse("no", "", ""))
	}
	add("gateway", "192.0.2.1")
	for i := range 5000 {
		add(fmt.Sprint("guess-", i, strings.Repeat("x", 1000)), "192.0.2.2")
	}
	l := &Login{refusals: x}
	if all := l.Refusals(""); len(all) != refusalsOfAddress+1 || len(l.Refusals("gateway")) != 1 || len(all[0].Client) != clientShownMax {
		t.Errorf("%d refusals, the client of the first has %d bytes", len(all), len(all[0].Client))
	}
	for i := range 5000 {
		add("lamp", fmt.Sprintf("2001:db8::%x", i+1))
	}
	if all := l.Refusals(""); len(all) != refusalsMax || len(x.by) != refusalsMax || len(x.of) != refusalsMax {
		t.Errorf("%d refusals, %d, %d", len(all), len(x.by), len(x.of))
	}
}

// TestADeviceSignsItsOwnTokens: as at Google's IoT Core, with the client ids that it wanted.
func TestADeviceSignsItsOwnTokens(t *testing.T) {
	verifier, err := jwt.New(slog.New(slog.DiscardHandler), jwt.Config{Algorithms: []string{"ES256"}, Exclusive: true, LifetimeMax: 24 * time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	s := &shards{of: map[telemetry.ShardID]*credentials.Accounts{}}
	r := &Registry{Shards: s, Count: func() uint32 { return 8 }}
	l := NewLogin(slog.New(slog.DiscardHandler), r, LoginConfig{Cluster: func() string { return "c" }, Tokens: TokensConfig{Verifier: verifier, Skew: time.Minute}})
	l.SetMode(Required)
	f := newFactory(t)
	key, other := f.key, newFactory(t).key
	der, err := x509.MarshalPKIXPublicKey(&key.PublicKey)
	if err != nil {
		t.Fatal(err)
	}
	credential, err := credentials.OfPublicKey(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}))
	if err != nil {
		t.Fatal(err)
	}
	if done := r.Change(t.Context(), []credentials.Change{{Do: credentials.Add, Device: "lamp", Credential: credential}}); done[0].Err != nil {
		t.Fatal(done[0].Err)
	}
	sign := func(key *ecdsa.PrivateKey, lives time.Duration) []byte {
		signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: key}, nil)
		if err != nil {
			t.Fatal(err)
		}
		text, err := josejwt.Signed(signer).Claims(map[string]any{"aud": "my-project", "iat": time.Now().Unix(), "exp": time.Now().Add(lives).Unix()}).Serialize()
		if err != nil {
			t.Fatal(err)
		}
		return []byte(text)
	}
	const path = "projects/my-project/locations/europe-west1/registries/lamps/devices/"
	check := func(what, client, want string, password []byte) {
		t.Helper()
		got, _, err := connect(t, l, s, broker.Credentials{Client: client, Username: "unused", Password: password})
		if refused := want == ""; refused != (err != nil) || got != want {
			t.Errorf("%s: %q, %v; want %q", what, got, err, want)
		}
	}
	good := sign(key, time.Hour)
	check("its path", path+"lamp", "lamp", good)
	check("its id", "lamp", "lamp", good)
	check("another device", path+"pump", "", good)
	if id, err := l.Authenticate(t.Context(), broker.Credentials{Client: "lamp", Password: good}); err != nil || id.Key != credential.Digest.Key() {
		t.Errorf("its connection does not end with the key: %+v, %v", id, err)
	}
	for user, want := range map[string]string{"lamp": "lamp", "pump": ""} { // over HTTP there is no client id
		id, err := l.Authenticate(t.Context(), broker.Credentials{Username: user, Password: good, Assigned: true, Final: true})
		if id.Name != want || (err == nil) != (want != "") {
			t.Errorf("over HTTP as %s: %q, %v", user, id.Name, err)
		}
	}
	check("another key", "lamp", "", sign(other, time.Hour))
	check("expired", "lamp", "", sign(key, -time.Hour))
	check("for too long", "lamp", "", sign(key, 48*time.Hour))
	r.Change(t.Context(), []credentials.Change{{Do: credentials.Disable, Device: "lamp"}})
	check("disabled", "lamp", "", good)
	check("disabled, its path", path+"lamp", "", good)
	l.SetMode(Learn)
	if id, err := l.Authenticate(t.Context(), broker.Credentials{Client: "new", Password: sign(other, time.Hour)}); err != nil || id.Name != "" {
		t.Errorf("a token that nobody knows is not learned, and keeps nobody out: %+v, %v", id, err)
	}
}

// TestACertificateCountsIfTheNodeTrustsIt, while nobody asks for credentials: TLS may have let others pass, so that devices
// can come in with a claim, and over HTTP it has asked for certificates of people.
func TestACertificateCountsIfTheNodeTrustsIt(t *testing.T) {
	l := NewLogin(slog.New(slog.DiscardHandler), &Registry{}, LoginConfig{Names: broker.CertificateIdentity{Name: broker.NameCommon}, Closed: true})
	f, people := newFactory(t), newFactory(t)
	trusted := x509.NewCertPool()
	trusted.AddCert(f.cert)
	l.Trust(func() *x509.CertPool { return trusted })
	shown := func(by *factory) *tls.ConnectionState {
		c, _ := by.sign(&x509.Certificate{Subject: pkix.Name{CommonName: "pump"}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
		return &tls.ConnectionState{PeerCertificates: []*x509.Certificate{c}}
	}
	verified := shown(people)
	verified.VerifiedChains = [][]*x509.Certificate{{verified.PeerCertificates[0], people.cert}}
	for _, c := range []struct {
		what, client string
		tls          *tls.ConnectionState
		want         string // "!" is refused
	}{
		{"a device", "x", shown(f), "pump"}, {"a stranger", "x", shown(people), "!"}, {"without TLS", "x", nil, ""},
		{"a device over HTTP", "", shown(f), "pump"}, {"somebody who may use the API", "", verified, ""},
	} {
		id, err := l.Authenticate(t.Context(), broker.Credentials{Client: c.client, TLS: c.tls})
		if refused := c.want == "!"; refused != (err != nil) || !refused && id.Name != c.want {
			t.Errorf("%s: %q, %v; want %q", c.what, id.Name, err, c.want)
		}
	}
	l.cfg.Closed = false
	if id, err := l.Authenticate(t.Context(), broker.Credentials{Client: "x", TLS: shown(people)}); err != nil || id.Name != "" {
		t.Errorf("a stranger where nobody needs a certificate: %+v, %v", id, err)
	}
}
