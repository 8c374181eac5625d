package console

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/clock"
)

// SingleSignOn logs people in at an identity provider. Its methods may wait for the provider, and users see their errors.
type SingleSignOn interface {
	// Begin returns the provider's page, and values that must stay secret and bound to the browser.
	Begin(ctx context.Context, callback string) (address string, pending url.Values, err error)
	// Finish turns the provider's redirect into a bearer credential. pending is empty if the browser has none.
	Finish(r *http.Request, pending url.Values) (credential string, expires time.Time, err error)
	// End invalidates a credential on all nodes.
	End(ctx context.Context, credential string) error
}

const (
	// CallbackPath receives the redirect of the identity provider.
	CallbackPath = "/login/callback"

	pendingCookie = "pending"
	// pendingLasts leaves time for a second factor.
	pendingLasts = 15 * time.Minute
)

var errNoProvider = failure(http.StatusNotFound, "this node has no identity provider: set http.auth.oidc")

func beginSignOn(v *visit) (answer, error) {
	if v.console.cfg.SignOn == nil {
		return nil, errNoProvider
	}
	next := localPath(v.r.URL.Query().Get("next"), "/")
	callback := url.URL{Scheme: "http", Host: v.r.Host, Path: CallbackPath}
	if overTLS(v.r) {
		callback.Scheme = "https"
	}
	address, pending, err := v.console.cfg.SignOn.Begin(v.ctx(), callback.String())
	if err != nil {
		return v.login(http.StatusBadGateway, next, err.Error()), nil
	}
	if len(url.QueryEscape(next)) < partBytes {
		pending.Set("next", next)
	}
	v.console.cookies.set(v.out.w, v.r, pendingCookie, pending.Encode(), clock.Now().Add(pendingLasts))
	return seeOther{to: address}, nil
}

func finishSignOn(v *visit) (answer, error) {
	if v.console.cfg.SignOn == nil {
		return nil, errNoProvider
	}
	text, _ := v.console.cookies.get(v.r, pendingCookie, clock.Now())
	pending, _ := url.ParseQuery(text) // beginSignOn has encoded it
	next := localPath(pending.Get("next"), "/")
	credential, expires, err := v.console.cfg.SignOn.Finish(v.r, pending)
	if err == nil && len(credential) > sealedBytesMax {
		err = errors.New("the login does not fit in cookies: map fewer groups to this user")
	}
	if err != nil {
		return v.login(http.StatusUnauthorized, next, err.Error()), nil
	}
	v.console.cookies.remove(v.out.w, v.r, pendingCookie)
	v.console.cookies.set(v.out.w, v.r, loginCookie, credential, expires)
	return seeOther{to: "/login?" + url.Values{"done": {"1"}, "next": {next}}.Encode()}, nil
}
