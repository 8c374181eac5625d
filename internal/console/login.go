package console

import (
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/lib/clock"
)

// loginLasts a working day, unless its token ends before.
const loginLasts = 12 * time.Hour

func loginPages() []page {
	return []page{
		{pattern: "GET /login", role: rbac.Anybody, title: "Log in", handle: showLogin},
		{pattern: "POST /login", role: rbac.Anybody, title: "Log in", handle: logIn},
		{pattern: "GET /login/oidc", role: rbac.Anybody, title: "Log in", handle: beginSignOn},
		{pattern: "GET " + CallbackPath, role: rbac.Anybody, title: "Log in", handle: finishSignOn},
		{pattern: "POST /logout", role: rbac.Anybody, title: "Log out", handle: logOut},
	}
}

type loginForm struct {
	Next      string
	Problem   string
	Everybody rbac.Role
	Readable  bool // the token would cross a network without TLS
	SignOn    bool
}

func (v *visit) login(status int, next, problem string) answer {
	host := (&url.URL{Host: v.r.Host}).Hostname()
	addr, _ := netip.ParseAddr(host)
	if strings.HasPrefix(next, "/login") {
		next = "/"
	}
	return view{template: "login", title: "Log in", status: status, data: loginForm{
		Next: localPath(next, "/"), Problem: problem, Everybody: v.everybody, Readable: !overTLS(v.r) && host != "localhost" && !addr.IsLoopback(),
		SignOn: v.console.cfg.SignOn != nil,
	}}
}

// loginFor stands in place of a page that the visitor may not see.
func (v *visit) loginFor(p *v1.Problem) answer {
	problem := p.Detail
	switch {
	case p.Status == http.StatusForbidden:
	case v.loggedIn:
		problem = "your session is no longer valid: " + problem
	case v.r.Header.Get("Authorization") == "" && !v.May(rbac.Viewer):
		problem = "" // the form says it
	}
	if v.r.Method == http.MethodPost {
		problem = strings.TrimSuffix("nothing was done: "+problem, ": ")
	}
	return v.login(p.Status, v.here(), problem)
}

func showLogin(v *visit) (answer, error) {
	query := v.r.URL.Query()
	switch {
	case !query.Has("done"):
		return v.login(http.StatusOK, query.Get("next"), ""), nil
	case !v.loggedIn:
		return v.login(http.StatusUnauthorized, query.Get("next"),
			"the token is valid, but the session cookie was not returned: allow cookies for this address, and check that no proxy removes them"), nil
	}
	return seeOther{to: localPath(query.Get("next"), "/")}, nil
}

func logIn(v *visit) (answer, error) {
	next := localPath(v.r.PostForm.Get("next"), "/")
	token := strings.TrimPrefix(strings.TrimSpace(v.r.PostForm.Get("token")), "Bearer ")
	switch {
	case token == "":
		return v.login(http.StatusBadRequest, next, "the token is missing: paste it into the field"), nil
	case len(token) > sealedBytesMax:
		return v.login(http.StatusBadRequest, next, "the token has more than "+count(sealedBytesMax)+" characters and does not fit in cookies: configure its issuer to include fewer claims"), nil
	}
	shown := v.r.Clone(v.ctx())
	shown.Header.Set("Authorization", "Bearer "+token)
	if who := v.console.api.Who(shown); who.Name == "" || !who.Role.May(rbac.Viewer) {
		need := rbac.Viewer
		if v.everybody.May(need) {
			need = rbac.Admin // the guard says what is wrong with a token only where one is needed
		}
		err := v.refusal(shown, need)
		if err == nil {
			err = failure(http.StatusUnauthorized, "invalid token: see `sluice token list`, or continue without one")
		}
		return v.login(problemOf(err).Status, next, detail(err)), nil
	}
	v.console.cookies.set(v.out.w, v.r, loginCookie, token, clock.Now().Add(loginLasts))
	return seeOther{to: "/login?" + url.Values{"done": {"1"}, "next": {next}}.Encode()}, nil
}

func logOut(v *visit) (answer, error) {
	notice := "You are logged out."
	credential, _ := v.console.cookies.get(v.r, loginCookie, clock.Now())
	if signOn := v.console.cfg.SignOn; signOn != nil {
		if err := signOn.End(v.ctx(), credential); err != nil {
			notice = "This browser is logged out, but your other logins could not be ended: " + err.Error()
		}
	}
	v.console.cookies.remove(v.out.w, v.r, loginCookie)
	return seeOther{to: "/", notice: notice}, nil
}
