package jwt

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

// issuer signs tokens of a test.
type issuer struct {
	t   *testing.T
	kid string
	key crypto.Signer
	alg jose.SignatureAlgorithm
}

func newIssuer(t *testing.T, kid string) *issuer {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return &issuer{t, kid, key, jose.ES256}
}

func (i *issuer) sign(claims map[string]any) string {
	i.t.Helper()
	s, err := jose.NewSigner(jose.SigningKey{Algorithm: i.alg, Key: jose.JSONWebKey{Key: i.key, KeyID: i.kid}}, nil)
	if err != nil {
		i.t.Fatal(err)
	}
	text, err := jwt.Signed(s).Claims(claims).Serialize()
	if err != nil {
		i.t.Fatal(err)
	}
	return text
}

func setOf(t *testing.T, issuers ...*issuer) []byte {
	t.Helper()
	var set jose.JSONWebKeySet
	for _, i := range issuers {
		set.Keys = append(set.Keys, jose.JSONWebKey{Key: i.key.Public(), KeyID: i.kid, Use: "sig"})
	}
	b, err := json.Marshal(set)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// running is a verifier that has read its keys once.
func running(t *testing.T, keys string, client *http.Client) *Verifier {
	t.Helper()
	v, err := New(slog.New(slog.DiscardHandler), Config{Issuer: "https://id", Audience: []string{"sluice"}, Keys: keys, Algorithms: []string{"ES256", "EdDSA"}})
	if err != nil {
		t.Fatal(err)
	}
	if client != nil {
		client.CheckRedirect = v.keys.client.CheckRedirect
		v.keys.client = client
	}
	v.keys.refresh(t.Context())
	return v
}

func with(claims map[string]any, name string, value any) map[string]any {
	out := map[string]any{}
	for k, v := range claims {
		out[k] = v
	}
	if out[name] = value; value == nil {
		delete(out, name)
	}
	return out
}

func TestOnlyTokensOfTheIssuerForThisAudienceCount(t *testing.T) {
	good, stranger := newIssuer(t, "k1"), newIssuer(t, "k1")
	path := filepath.Join(t.TempDir(), "keys.json")
	if err := os.WriteFile(path, setOf(t, newIssuer(t, "k0"), good), 0o600); err != nil {
		t.Fatal(err)
	}
	v := running(t, path, nil)
	now := time.Now()
	claims := map[string]any{"iss": "https://id", "aud": []string{"other", "sluice"}, "sub": "alice", "exp": now.Add(time.Hour).Unix(),
		"roles": []string{"admins", "Site Staff"}, "scope": "read write", "realm_access": map[string]any{"roles": []string{"deep"}}, "https://x.example/roles": "named"}
	got, err := v.Verify(t.Context(), good.sign(claims), now)
	if err != nil || got.Subject() != "alice" {
		t.Fatalf("%v, %v", got, err)
	}
	for name, want := range map[string]string{"roles": "admins,Site Staff", "scope": "read,write,read write", "realm_access.roles": "deep", "https://x.example/roles": "named", "realm_access": "", "no.such.claim": "", "exp": ""} {
		if texts := strings.Join(got.Texts(name), ","); texts != want {
			t.Errorf("claim %s: %q, want %q", name, texts, want)
		}
	}
	_, edKey, _ := ed25519.GenerateKey(rand.Reader)
	parts := strings.Split(good.sign(claims), ".")
	for what, text := range map[string]string{
		"another key": stranger.sign(claims), "another kind of key": (&issuer{t, "k1", edKey, jose.EdDSA}).sign(claims),
		"another issuer": good.sign(with(claims, "iss", "https://id/")), "no issuer": good.sign(with(claims, "iss", nil)),
		"not signed": "eyJhbGciOiJub25lIn0." + parts[1] + ".", "cut": parts[0] + "." + parts[1], "changed": parts[0] + "." + parts[1][1:] + "." + parts[2],
		"nothing": "", "a word": "anything", "too long": strings.Repeat("x", bytesMax+1),
	} {
		if _, err := v.Verify(t.Context(), text, now); !errors.Is(err, ErrUnknown) {
			t.Errorf("%s: %v", what, err)
		}
	}
	for want, c := range map[string]map[string]any{
		`audience is ["other"], not ["sluice"]`: with(claims, "aud", "other"), "token expired at": with(claims, "exp", now.Add(-2*time.Minute).Unix()),
		"never expires": with(claims, "exp", nil), "not valid yet": with(claims, "nbf", now.Add(2*time.Minute).Unix()), "differ by more than 1m0s": with(claims, "iat", now.Add(2*time.Minute).Unix()),
	} {
		if _, err := v.Verify(t.Context(), good.sign(c), now); err == nil || errors.Is(err, ErrUnknown) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
	if _, err := v.Verify(t.Context(), good.sign(with(claims, "exp", now.Add(-30*time.Second).Unix())), now); err != nil {
		t.Errorf("clocks that are half a minute apart: %v", err)
	}
}

func TestAudienceClaimCanBeNamed(t *testing.T) {
	i, keys := newIssuer(t, "k"), filepath.Join(t.TempDir(), "keys.json")
	if err := os.WriteFile(keys, setOf(t, i), 0o600); err != nil {
		t.Fatal(err)
	}
	v := running(t, keys, nil)
	v.cfg.AudienceClaim = "client_id"
	access := map[string]any{"iss": "https://id", "exp": time.Now().Add(time.Hour).Unix(), "token_use": "access"}
	for _, c := range []struct {
		claim string
		value any
		ok    bool
	}{
		{"client_id", "sluice", true}, {"client_id", []string{"other", "sluice"}, true},
		{"client_id", "other", false}, {"client_id", "other sluice", false}, {"client_id", 7, false}, {"aud", "sluice", false},
	} {
		if _, err := v.Verify(t.Context(), i.sign(with(access, c.claim, c.value)), time.Now()); (err == nil) != c.ok {
			t.Errorf("%s = %v: %v, want it accepted: %v", c.claim, c.value, err, c.ok)
		}
	}
}

func TestKeysThatCannotBeReadLeaveTheLastOnesInForce(t *testing.T) {
	first, second := newIssuer(t, "k1"), newIssuer(t, "k2")
	var answer atomic.Pointer[http.HandlerFunc]
	serve := func(h http.HandlerFunc) { answer.Store(&h) }
	srv := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { (*answer.Load())(w, r) }))
	defer srv.Close()
	serve(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) })
	v := running(t, srv.URL, srv.Client())
	claims := map[string]any{"iss": "https://id", "aud": "sluice", "exp": time.Now().Add(time.Hour).Unix()}
	verify := func(i *issuer) error {
		_, err := v.Verify(t.Context(), i.sign(claims), time.Now())
		return err
	}
	if err := verify(first); !errors.Is(err, ErrNoKeys) || len(v.Troubles()) != 1 {
		t.Errorf("before there are keys: %v, %q", err, v.Troubles())
	}
	serve(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(setOf(t, first)) })
	v.keys.refresh(t.Context())
	if err := verify(first); err != nil || v.Troubles() != nil {
		t.Errorf("%v, %q", err, v.Troubles())
	}
	for what, h := range map[string]http.HandlerFunc{
		"502 Bad Gateway": func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) },
		"not a JWK set":   func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("<html>")) },
		"no usable public key": func(w http.ResponseWriter, _ *http.Request) {
			_, _ = w.Write([]byte(`{"keys":[{"kty":"oct","k":"AAAA"}]}`))
		},
		"redirect away from https": func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, "http://"+r.Host, http.StatusFound)
		},
		"not a JWK set of at most 1": func(w http.ResponseWriter, _ *http.Request) {
			_, _ = w.Write(append(setOf(t, second), make([]byte, setBytesMax)...))
		},
	} {
		serve(h)
		v.keys.refresh(t.Context())
		if got := v.Troubles(); verify(first) != nil || len(got) != 1 || !strings.Contains(got[0], what) {
			t.Errorf("%s: %v, %q", what, verify(first), got)
		}
	}

	// The issuer changes its key: the first token with it has it read.
	var reads atomic.Int32
	serve(func(w http.ResponseWriter, _ *http.Request) { reads.Add(1); _, _ = w.Write(setOf(t, second)) })
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	v.keys.mu.Lock()
	v.keys.last = time.Time{}
	v.keys.mu.Unlock()
	go func() {
		<-v.keys.wanted
		v.keys.refresh(ctx)
	}()
	if err := verify(second); err != nil {
		t.Errorf("a new key: %v", err)
	}
	for range 20 { // keys that nobody has do not make it ask again and again
		if err := verify(newIssuer(t, "k9")); !errors.Is(err, ErrUnknown) {
			t.Errorf("a key that nobody has: %v", err)
		}
	}
	if n := reads.Load(); n != 1 {
		t.Errorf("the keys were read %d times", n)
	}
	if err := verify(first); !errors.Is(err, ErrUnknown) {
		t.Errorf("a key that was withdrawn: %v", err)
	}
}

func TestConfigurationsThatProveNothingAreRefused(t *testing.T) {
	good := Config{Issuer: "i", Audience: []string{"a"}, Keys: "f", Algorithms: []string{"RS256"}}
	for what, change := range map[string]func(*Config){
		"incomplete": func(c *Config) { c.Audience = nil }, `"HS256" is not supported`: func(c *Config) { c.Algorithms = []string{"HS256"} },
		`"none" is not supported`: func(c *Config) { c.Algorithms = []string{"none"} }, "an https URL": func(c *Config) { c.Keys = "http://id/keys" },
	} {
		c := good
		c.Algorithms = slices.Clone(good.Algorithms)
		change(&c)
		if err := c.Validate(); err == nil || !strings.Contains(err.Error(), what) {
			t.Errorf("%v, want %q", err, what)
		}
	}
}

// TestTokensOfDevices: a company signs them with a key for this purpose alone, and they are short-lived.
func TestTokensOfDevices(t *testing.T) {
	company := newIssuer(t, "")
	path := filepath.Join(t.TempDir(), "keys.json")
	if err := os.WriteFile(path, setOf(t, company), 0o600); err != nil {
		t.Fatal(err)
	}
	v, err := New(slog.New(slog.DiscardHandler), Config{Keys: path, Algorithms: []string{"ES256"}, Exclusive: true, SkewMax: 5 * time.Minute, LifetimeMax: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	v.keys.refresh(t.Context())
	now := time.Now()
	for want, c := range map[string]map[string]any{
		"":                                       {"device": "lamp-7", "exp": now.Add(time.Hour).Unix()},
		"the limit is 1h0m0s":                    {"exp": now.Add(2 * time.Hour).Unix()},
		"valid for 3h0m0s, but":                  {"iat": now.Add(-2 * time.Hour).Unix(), "exp": now.Add(time.Hour).Unix()},
		"token expired":                          {"exp": now.Add(-6 * time.Minute).Unix()},
		"differ by more than 5m0s":               {"exp": now.Add(time.Hour).Unix(), "nbf": now.Add(6 * time.Minute).Unix()},
		"the token never expires: the exp claim": {},
	} {
		got, err := v.Verify(t.Context(), company.sign(c), now)
		if want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%v, want %q", err, want)
		}
		if want == "" && (err != nil || got.Text("device") != "lamp-7" || got.Text("exp") != "" || got.Expiry().Unix() != now.Add(time.Hour).Unix()) {
			t.Errorf("%v, %v", got, err)
		}
	}
}

// FuzzVerify: a token is read before anybody has logged in.
func FuzzVerify(f *testing.F) {
	v, err := New(slog.New(slog.DiscardHandler), Config{Keys: "keys", Algorithms: Algorithms, Exclusive: true})
	if err != nil {
		f.Fatal(err)
	}
	stranger, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		f.Fatal(err)
	}
	v.keys.set, v.keys.last = []jose.JSONWebKey{{Key: stranger.Public()}}, time.Now().Add(-time.Second)
	f.Add("eyJhbGciOiJFUzI1NiJ9.eyJzdWIiOiJsYW1wLTciLCJleHAiOjQxMDI0NDQ4MDB9.AAAA")
	f.Add("eyJhbGciOiJub25lIn0.e30.")
	f.Add("eyJhbGciOiJSUzI1NiIsImtpZCI6Ing5In0.eyJleHAiOiIxIn0.eA==")
	f.Fuzz(func(t *testing.T, text string) {
		if claims, err := v.Verify(t.Context(), text, time.Now()); err == nil {
			t.Errorf("%q counts: %v", text, claims)
		}
	})
}
