package httpauth

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/auth/slowdown"
	"github.com/sluice-iot/sluice/internal/auth/token"
)

// guard has a token of alice, an operator.
func guard(t *testing.T, log *bytes.Buffer, change func(*Config)) (*Guard, string) {
	t.Helper()
	tokens, err := token.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	secret, one, err := token.Make(rbac.Operator, time.Hour, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	if err := tokens.Set(map[string]string{"alice": one.Text()}); err != nil {
		t.Fatal(err)
	}
	cfg := Config{Anonymous: rbac.None, Certificates: map[string]rbac.Role{"bob": rbac.Viewer}, Settled: func() bool { return true }}
	if change != nil {
		change(&cfg)
	}
	return New(slog.New(slog.NewTextHandler(log, nil)), cfg, tokens, nil), secret
}

func request(path string, header ...string) *http.Request {
	r := httptest.NewRequest(http.MethodPost, path, nil)
	if len(header) > 0 {
		r.Header.Set("Authorization", header[0])
	}
	return r
}

func status(r *Refusal) int {
	if r == nil {
		return http.StatusOK
	}
	return r.Status
}

func TestTokensAreTakenAsClientsSendThem(t *testing.T) {
	g, secret := guard(t, &bytes.Buffer{}, nil)
	basic := func(user, password string) string {
		r := request("/")
		r.SetBasicAuth(user, password)
		return r.Header.Get("Authorization")
	}
	for _, c := range []struct {
		r    *http.Request
		need rbac.Role
		want int
		text string
	}{
		{request("/", "Bearer "+secret), rbac.Operator, 200, ""},
		{request("/", "bearer  "+secret), rbac.Viewer, 200, ""},
		{request("/", "Token "+secret), rbac.Telemetry, 200, ""},
		{request("/", basic("anybody", secret)), rbac.Operator, 200, ""},
		{request("/", basic(secret, "")), rbac.Operator, 200, ""},
		{request("/write?u=x&p=" + secret), rbac.Telemetry, 200, ""},
		{request("/api/v1/devices?p=" + secret), rbac.Viewer, 401, "a token is required"},
		{request("/"), rbac.Viewer, 401, "sluice token create"},
		{request("/"), rbac.Anybody, 200, ""},
		{request("/", "Bearer "+secret), rbac.Admin, 403, "requires the role admin, but alice has the role operator"},
		{request("/", "Bearer "+secret), "", 403, ""},
		{request("/", "Bearer anything"), rbac.Viewer, 401, "unknown token"},
		{request("/", "Digest x"), rbac.Viewer, 401, "a token is required"},
	} {
		got := g.Allow(c.r, c.need)
		if status(got) != c.want || got != nil && (!strings.Contains(got.Text, c.text) || strings.Contains(got.Text, secret)) {
			t.Errorf("%s %q for %q: %+v, want %d %q", c.r.URL.Path, c.r.Header, c.need, got, c.want, c.text)
		}
	}
}

func TestCertificatesHaveRolesByName(t *testing.T) {
	g, _ := guard(t, &bytes.Buffer{}, nil)
	for name, want := range map[string]int{"bob": 200, "eve": 403, "": 403} {
		r := request("/")
		r.TLS = &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{{Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().Add(time.Hour)}}}}
		if got := g.Allow(r, rbac.Viewer); status(got) != want {
			t.Errorf("%q: %+v, want %d", name, got, want)
		}
		r.TLS = &tls.ConnectionState{PeerCertificates: r.TLS.VerifiedChains[0]} // which nobody has verified
		if got := g.Allow(r, rbac.Viewer); status(got) != 401 {
			t.Errorf("%q, not verified: %+v", name, got)
		}
	}
}

func TestCertificateThatExpiresAfterTheHandshakeIsRefused(t *testing.T) {
	g, _ := guard(t, &bytes.Buffer{}, nil)
	valid := &x509.Certificate{Subject: pkix.Name{CommonName: "bob"}, NotAfter: time.Now().Add(time.Hour)}
	expired := &x509.Certificate{Subject: valid.Subject, NotAfter: time.Now().Add(-time.Second)}
	for name, chain := range map[string][]*x509.Certificate{"leaf": {expired, valid}, "issuer": {valid, expired}} {
		r := request("/")
		r.TLS = &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{chain}}
		if got := g.Allow(r, rbac.Viewer); status(got) != 401 {
			t.Errorf("expired %s: %+v, want 401", name, got)
		}
	}
}

func TestAnOpenAPITakesWhateverIsShown(t *testing.T) {
	for anonymous, wants := range map[rbac.Role]map[rbac.Role]int{
		rbac.Admin:  {rbac.Admin: 200, rbac.Telemetry: 200},
		rbac.Viewer: {rbac.Viewer: 200, rbac.Telemetry: 401, rbac.Operator: 401},
	} {
		g, secret := guard(t, &bytes.Buffer{}, func(c *Config) { c.Anonymous = anonymous })
		for need, want := range wants {
			for range 2 * slowdown.AtOnce { // nobody is slowed down where it does not matter
				if got := g.Allow(request("/", "Token anything"), need); want == 200 && got != nil {
					t.Fatalf("everybody is %s, %s needed: %+v", anonymous, need, got)
				}
				if want != 200 {
					break
				}
			}
			if got := g.Allow(request("/"), need); status(got) != want {
				t.Errorf("everybody is %s, %s needed: %+v, want %d", anonymous, need, got, want)
			}
		}
		if got := g.Allow(request("/", "Bearer "+secret), rbac.Operator); got != nil {
			t.Errorf("a token counts beside what everybody may: %+v", got)
		}
	}
}

func TestANodeThatStartsSaysThatItMayNotKnowAToken(t *testing.T) {
	g, secret := guard(t, &bytes.Buffer{}, func(c *Config) { c.Settled = func() bool { return false } })
	if got := g.Allow(request("/", "Bearer "+secret+"x"), rbac.Viewer); status(got) != 503 || got.RetryAfter == 0 {
		t.Errorf("%+v", got)
	}
	if got := g.Allow(request("/", "Bearer "+secret), rbac.Viewer); got != nil {
		t.Errorf("one that it knows: %+v", got)
	}
}

func TestBadTokensAreAnsweredSlowly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		g, secret := guard(t, &log, nil)
		from := func(addr, shown string) (int, time.Duration) {
			r := request("/", "Bearer "+shown)
			r.RemoteAddr = addr
			began := time.Now()
			return status(g.Allow(r, rbac.Viewer)), time.Since(began)
		}
		const planted = "sluice_PLANTEDXXX_PLANTEDSECRET"
		for range slowdown.AtOnce {
			if code, took := from("192.0.2.1:1000", planted); code != 401 || took != 0 {
				t.Fatalf("the first ones: %d after %v", code, took)
			}
		}
		if code, took := from("192.0.2.1:1001", planted); code != 401 || took != time.Second {
			t.Errorf("the next one: %d after %v", code, took)
		}
		if code, took := from("192.0.2.1:1002", secret); code != 200 || took != 0 {
			t.Errorf("a good one from there: %d after %v", code, took)
		}
		if code, took := from("192.0.2.2:1000", planted); code != 401 || took != 0 {
			t.Errorf("from elsewhere: %d after %v", code, took)
		}
		var many sync.WaitGroup
		var mu sync.Mutex
		codes := map[int]int{}
		for range 100 {
			many.Go(func() {
				code, _ := from("192.0.2.1:1003", planted)
				mu.Lock()
				codes[code]++
				mu.Unlock()
			})
		}
		many.Wait()
		if codes[401] == 0 || codes[401] > 4 || codes[429] != 100-codes[401] {
			t.Errorf("a hundred at once: %v", codes)
		}
		if text := log.String(); strings.Count(text, "received repeatedly") != 1 || strings.Contains(text, "PLANTED") {
			t.Errorf("the log says\n%s", text)
		}
	})
}

func TestATokenOfTheConfigurationHasItsRole(t *testing.T) {
	g, _ := guard(t, &bytes.Buffer{}, nil)
	g.tokens.Give("", rbac.Admin)
	g.tokens.Give("given-to-prometheus-0123", rbac.Viewer)
	for shown, want := range map[string]rbac.Role{"given-to-prometheus-0123": rbac.Viewer, "given-to-prometheus-012": rbac.None, "": rbac.None} {
		r := &http.Request{Header: http.Header{"Authorization": {"Bearer " + shown}}}
		if may := g.Allow(r, rbac.Viewer) == nil; may != (want == rbac.Viewer) || g.Allow(r, rbac.Operator) == nil {
			t.Errorf("%q may view: %v, or do more", shown, may)
		}
	}
}
