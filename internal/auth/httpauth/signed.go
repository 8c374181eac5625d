package httpauth

import (
	"context"
	"net/http"
	"sync"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/auth/sigv4"
	"github.com/sluice-iot/sluice/internal/lib/clock"
)

// Prepare returns the request to use in place of r. An AWS signature covers the body, so Prepare reads up to bytesMax of a
// request that names a known access key; the body can be read again. Without Prepare no signed request is accepted.
//
// The returned request is identified only once, so that its role and scope belong together even if its token changes meanwhile.
// Prepare it again for a new check.
func (g *Guard) Prepare(r *http.Request, bytesMax int64) *http.Request {
	hashed := g.hashBody(r, bytesMax)
	once := sync.OnceValues(func() (auth.Principal, error) { return g.authenticate(hashed) })
	return hashed.WithContext(context.WithValue(hashed.Context(), identityKey{}, once))
}

func (g *Guard) hashBody(r *http.Request, bytesMax int64) *http.Request {
	if !sigv4.Signed(r) {
		return r
	}
	if _, _, err := g.accessKey(r); err != nil {
		return r
	}
	r = sigv4.HashBody(r, bytesMax)
	if g.cfg.Anonymous != rbac.None {
		_, _ = g.signed(r) // records that the token is in use, also where Allow does not look at it
	}
	return r
}

func (g *Guard) accessKey(r *http.Request) (sig *sigv4.Signature, secret string, err error) {
	if sig, err = sigv4.Parse(r); err == nil {
		secret, err = g.tokens.Secret(sig.AccessKey)
	}
	return sig, secret, err
}

// signed identifies the sender of a request with an AWS signature as the token of its access key.
func (g *Guard) signed(r *http.Request) (auth.Principal, error) {
	sig, secret, err := g.accessKey(r)
	if err != nil {
		return auth.Principal{}, err
	}
	now, err := clock.Agreed(r.Context())
	if err != nil {
		return auth.Principal{}, err
	}
	if err := sig.Verify(r, secret, now); err != nil {
		return auth.Principal{}, err
	}
	who, err := g.tokens.Find(secret, now)
	if err == nil {
		who.Credential = "token"
	}
	return who, err
}
