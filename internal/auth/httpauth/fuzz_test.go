package httpauth

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/auth/jwt"
	"github.com/sluice-iot/sluice/internal/auth/token"
)

// FuzzCredentials: what a request shows is read before anybody may do anything.
func FuzzCredentials(f *testing.F) {
	tokens, err := token.Open(f.TempDir())
	if err != nil {
		f.Fatal(err)
	}
	secret, one, err := token.Make(rbac.Admin, time.Hour, time.Now())
	if err != nil {
		f.Fatal(err)
	}
	if err := tokens.Set(map[string]string{"alice": one.Text()}); err != nil {
		f.Fatal(err)
	}
	issuer, err := jwt.New(slog.New(slog.DiscardHandler), jwt.Config{Keys: "none", Algorithms: jwt.Algorithms, Exclusive: true})
	if err != nil {
		f.Fatal(err)
	}
	cfg := Config{Anonymous: rbac.None, Settled: func() bool { return true }}
	guards := []*Guard{New(slog.New(slog.DiscardHandler), cfg, tokens, nil), New(slog.New(slog.DiscardHandler), cfg, tokens, issuer)}
	id := secret[:len(secret)-10] // of a token, without the end of its proof
	for _, header := range []string{"", "Bearer " + id, "Token " + id, "Basic " + id, "Basic Og==", "Basic YWxpY2U6", "bearer", "Bearer a.b.c", id, "Negotiate x"} {
		f.Add(header, "")
	}
	f.Add("", "p="+id)
	f.Add("", "p=%zz&p=1;q")
	f.Fuzz(func(t *testing.T, header, query string) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel() // nobody waits for the keys of an issuer
		for _, path := range []string{"/api/v1/status", "/write"} {
			r := httptest.NewRequestWithContext(ctx, http.MethodPost, path, nil)
			r.URL.RawQuery, r.Header["Authorization"] = query, []string{header}
			for _, g := range guards {
				if who, err := g.identify(r); err == nil && who != (auth.Principal{}) {
					t.Errorf("%q and %q at %s are %+v", header, query, path, who)
				}
			}
		}
	})
}
