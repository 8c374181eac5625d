package console

import (
	"bufio"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/auth/httpauth"
	"github.com/sluice-iot/sluice/internal/auth/token"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// Routes replace those of the API, see testnode.Faults.
type Routes = map[string]func(w http.ResponseWriter, r *http.Request, own http.Handler)

// TestNode is a testnode.Node.
type TestNode interface {
	API() (server *httpapi.Server, url string)
	Replace(Routes)
	Insert(device string, points ...store.Point) int
	InsertSeries(device, sensor string, start int64, values ...any)
	Bad(value float64) any
	AddAlert(v1.EventKind, telemetry.Anomaly)
}

// StartNode is set by the external tests.
var StartNode func(*testing.T, httpapi.Guard) TestNode

// answering is a route with a fixed response.
func answering(body any) func(http.ResponseWriter, *http.Request, http.Handler) {
	return func(w http.ResponseWriter, _ *http.Request, _ http.Handler) { httpapi.Respond(w, body, nil) }
}

func (s *site) with(routes Routes) *site {
	s.cluster.Replace(routes)
	return s
}

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// site is a node with a console, on a cluster in memory.
type site struct {
	t       *testing.T
	url     string
	handler http.Handler
	cluster TestNode
	tokens  *token.Tokens
	secrets map[rbac.Role]string
}

// parallel has the tests that have called Parallel. Some start several nodes.
var parallel sync.Map

func newSite(t *testing.T, everybody rbac.Role) *site {
	t.Helper()
	if _, called := parallel.LoadOrStore(t, true); !called {
		t.Parallel()
	}
	s := &site{t: t, secrets: map[rbac.Role]string{}}
	var err error
	s.tokens, err = token.Open(t.TempDir())
	must(t, err)
	texts := map[string]string{}
	for _, role := range rbac.Roles[1:] {
		secret, one, err := token.Make(role, time.Hour, time.Now())
		must(t, err)
		s.secrets[role], texts[string(role)] = secret, one.Text()
	}
	must(t, s.tokens.Set(texts))
	logger := slog.New(slog.NewTextHandler(t.Output(), nil))
	cfg := httpauth.Config{Anonymous: everybody, Certificates: map[string]rbac.Role{"alice": rbac.Admin}, Settled: func() bool { return true }}
	s.cluster = StartNode(t, httpauth.New(logger, cfg, s.tokens, nil))
	srv, address := s.cluster.API()
	s.handler = srv.Handler()
	s.url = address
	return s
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// browser keeps cookies and follows redirects.
type browser struct {
	*site
	http *http.Client
}

// browser has logged in, unless the role is auth.None.
func (s *site) browser(role rbac.Role) *browser {
	s.t.Helper()
	jar, _ := cookiejar.New(nil)
	b := &browser{site: s, http: &http.Client{Jar: jar, Transport: &http.Transport{}}}
	s.t.Cleanup(b.http.CloseIdleConnections)
	if role != rbac.None {
		b.post("/login", url.Values{"token": {s.secrets[role]}}).has(http.StatusOK, "Log out")
	}
	return b
}

type reply struct {
	*http.Response
	t    *testing.T
	body string
}

// send takes headers in pairs. Without an Accept for HTML, the status does not depend on how long the answer takes.
func (b *browser) send(method, path, body string, header ...string) reply {
	b.t.Helper()
	req, err := http.NewRequest(method, b.url+path, strings.NewReader(body))
	must(b.t, err)
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	res, err := b.http.Do(req)
	must(b.t, err)
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	must(b.t, err)
	return reply{Response: res, t: b.t, body: string(text)}
}

func (b *browser) get(path string, header ...string) reply {
	b.t.Helper()
	return b.send(http.MethodGet, path, "", header...)
}

func (b *browser) post(path string, form url.Values, header ...string) reply {
	b.t.Helper()
	return b.send(http.MethodPost, path, form.Encode(), append(header, "Content-Type", "application/x-www-form-urlencoded")...)
}

// has demands a status unless that is 0, and texts; one that begins with ! must not be there.
func (r reply) has(status int, texts ...string) reply {
	r.t.Helper()
	if status != 0 && r.StatusCode != status {
		r.t.Errorf("%s %s: status %d, want %d\n%s", r.Request.Method, r.Request.URL, r.StatusCode, status, r.body)
	}
	for _, text := range texts {
		if text, not := strings.CutPrefix(text, "!"); strings.Contains(r.body, text) == not {
			r.t.Errorf("%s %s: has %q is %v\n%s", r.Request.Method, r.Request.URL, text, not, r.body)
		}
	}
	return r
}

const asBrowser = "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8"

// quarantine leaves a message there, and returns its page.
func (s *site) quarantine(payload string) string {
	s.t.Helper()
	s.browser(rbac.None).send(http.MethodPost, "/api/v1/telemetry", payload, "Authorization", "Bearer "+s.secrets[rbac.Telemetry])
	var found v1.QuarantineList
	list := s.browser(rbac.None).get("/api/v1/quarantine?limit=1", "Authorization", "Bearer "+s.secrets[rbac.Viewer])
	must(s.t, json.Unmarshal([]byte(list.body), &found))
	return "/quarantine/" + found.Quarantine[0].ID
}

func TestEveryPageAsksForItsRole(t *testing.T) {
	s := newSite(t, rbac.None)
	nobody, viewer, operator := s.browser(rbac.None), s.browser(rbac.Viewer), s.browser(rbac.Operator)
	for _, p := range pages() {
		method, _, _ := strings.Cut(p.pattern, " ")
		path := strings.NewReplacer("{", "", "}", "", "...", "").Replace(p.path())
		if p.role == rbac.Anybody {
			continue
		}
		if method != http.MethodGet && rbac.Viewer.May(p.role) {
			t.Errorf("%s is for viewers", p.pattern)
		}
		form := `name="token"`
		if p.title == "" {
			form = `"detail"`
		}
		if r := nobody.send(method, path, "").has(http.StatusUnauthorized, form); strings.Contains(r.Header.Get("WWW-Authenticate"), "Basic") {
			t.Errorf("%s: the browser would ask for a password itself", p.pattern)
		}
		for role, b := range map[rbac.Role]*browser{rbac.Viewer: viewer, rbac.Operator: operator} {
			if !role.May(p.role) {
				b.send(method, path, "").has(http.StatusForbidden, form, "requires the role "+string(p.role))
			}
		}
	}
}

func TestTheAPIDecidesWhateverAPageClaims(t *testing.T) {
	s := newSite(t, rbac.None)
	path := s.quarantine("no telemetry")
	logger := slog.New(slog.DiscardHandler)
	srv, _ := s.cluster.API()
	c, err := New(logger, Config{Secrets: []string{"s"}}, srv)
	must(t, err)
	c.add(page{pattern: "POST /careless/{id}", role: rbac.Viewer, title: "Careless", handle: settleQuarantined})
	r := httptest.NewRequest(http.MethodPost, strings.Replace(path, "quarantine", "careless", 1), strings.NewReader("do=drop"))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.Header.Set("Authorization", "Bearer "+s.secrets[rbac.Viewer])
	w := httptest.NewRecorder()
	if c.mux.ServeHTTP(w, r); w.Code != http.StatusForbidden {
		t.Errorf("status %d: %s", w.Code, w.Body)
	}
	s.browser(rbac.Viewer).get(path).has(http.StatusOK, "no telemetry", "!<form method=\"post\" action=\"/quarantine")
}

func TestALoginCountsAtThePagesUntilItsTokenEnds(t *testing.T) {
	s := newSite(t, rbac.None)
	b := s.browser(rbac.Admin)
	b.get("/shards").has(http.StatusOK, `href="/audit"`)
	b.get("/api/v1/status").has(http.StatusUnauthorized)
	must(t, s.tokens.Set(nil))
	b.get("/shards?device=d1").has(http.StatusUnauthorized, "may have been revoked", `value="/shards?device=d1"`, `!href="/audit"`)
	b.get("/", refreshHeader, "1").has(http.StatusUnauthorized, `"detail"`)
	b.post("/quarantine/1", url.Values{"do": {"drop"}}, "Referer", s.url+"/quarantine/1").has(http.StatusUnauthorized, "Nothing was done", `value="/quarantine/1"`)
}

func TestALoginThatHasEndedHidesNoOtherCredential(t *testing.T) {
	s := newSite(t, rbac.None)
	b := s.browser(rbac.Admin)
	secret, proxy, err := token.Make(rbac.Viewer, time.Hour, time.Now())
	must(t, err)
	must(t, s.tokens.Set(map[string]string{"proxy": proxy.Text()}))
	b.get("/shards", "Authorization", "Bearer "+secret).has(http.StatusOK, "proxy", `!href="/audit"`)
}

func TestACertificateTakesThePlaceOfALogin(t *testing.T) {
	s := newSite(t, rbac.None)
	r := httptest.NewRequest(http.MethodGet, "https://sluice.example/shards", nil)
	r.TLS.VerifiedChains = [][]*x509.Certificate{{{Subject: pkix.Name{CommonName: "alice"}, NotAfter: time.Now().Add(time.Hour)}}}
	w := httptest.NewRecorder()
	s.handler.ServeHTTP(w, r)
	reply{Response: &http.Response{StatusCode: w.Code, Request: r}, t: t, body: w.Body.String()}.has(http.StatusOK, "alice", `href="/audit"`, "!Log out")
}

func TestLoginsThatFailSayWhy(t *testing.T) {
	s := newSite(t, rbac.None)
	b := s.browser(rbac.None)
	for shown, want := range map[string]string{
		" ": "is missing", "sluice_x": "Unknown token", "a\nb\x00": "Unknown token", s.secrets[rbac.Telemetry]: "requires the role viewer", strings.Repeat("x", 20_000): "does not fit in cookies",
	} {
		if r := b.post("/login", url.Values{"token": {shown}}).has(0, want); len(r.Cookies()) > 0 || len(shown) > 9 && strings.Contains(r.body, shown) {
			t.Errorf("%.20q has left a cookie, or is in the page", shown)
		}
	}
	b.post("/login", url.Values{"token": {strings.Repeat("x", 1<<17)}}).has(http.StatusRequestEntityTooLarge)
	b.http.Jar = nil
	b.post("/login", url.Values{"token": {s.secrets[rbac.Viewer]}}).has(http.StatusUnauthorized, "allow cookies")
}

func TestALoginLeadsNowhereElse(t *testing.T) {
	s := newSite(t, rbac.None)
	b := s.browser(rbac.Viewer)
	b.http.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	for next, want := range map[string]string{
		"/jobs?cursor=a%2Fb": "/jobs?cursor=a%2Fb", "https://other.invalid/": "/", "//other.invalid": "/", `/\other.invalid`: "/", "/\t/other.invalid": "/", "javascript:1": "/", "": "/",
	} {
		if got := b.get("/login?done=1&next=" + url.QueryEscape(next)).Header.Get("Location"); got != want {
			t.Errorf("%q leads to %q, want %q", next, got, want)
		}
	}
	for origin, secure := range map[string]bool{"http://sluice.invalid": false, "https://sluice.invalid": true} { // of a proxy
		b.http.Jar = nil
		c := b.post("/login", url.Values{"token": {s.secrets[rbac.Viewer]}}, "Origin", origin, "Sec-Fetch-Site", "same-origin").Cookies()[0]
		if !c.HttpOnly || c.SameSite != http.SameSiteLaxMode || c.Secure != secure || c.MaxAge < 11*3600 || strings.Contains(c.Value, s.secrets[rbac.Viewer]) {
			t.Errorf("at %s: %s", origin, c)
		}
	}
}

func TestWhatEverybodyMayNeedsNoLogin(t *testing.T) {
	s := newSite(t, rbac.Viewer)
	path := s.quarantine("no telemetry")
	b := s.browser(rbac.None)
	b.get(path).has(http.StatusOK, ">Log in</a>", "!Replay")
	b.post("/login", url.Values{"token": {"sluice_x"}}).has(http.StatusUnauthorized, "Unknown token")
	b = s.browser(rbac.Operator)
	b.get(path).has(http.StatusOK, "Replay")
	must(t, s.tokens.Set(nil))
	b.get(path).has(http.StatusOK, ">Log in</a>", "!Replay")

	open := newSite(t, rbac.Admin).browser(rbac.None)
	open.get("/shards").has(http.StatusOK, `href="/audit"`, "!Log in")
	open.post("/login", url.Values{"token": {"sluice_x"}}).has(http.StatusUnauthorized, "continue without one")
}

func TestOtherSitesPostNothing(t *testing.T) {
	s := newSite(t, rbac.Admin)
	path := s.quarantine("no telemetry")
	b := s.browser(rbac.Operator)
	for _, header := range [][]string{{"Sec-Fetch-Site", "cross-site"}, {"Sec-Fetch-Site", "same-site"}, {"Origin", "http://other.invalid"}, {"Origin", "null"}} {
		for _, to := range []string{path, "/login", "/logout"} {
			b.post(to, url.Values{"do": {"drop"}}, header...).has(http.StatusForbidden, "origin request rejected")
		}
	}
	r := b.get(path+"?do=drop").has(http.StatusOK, "Log out")
	if p := r.Header.Get("Content-Security-Policy"); !strings.Contains(p, "frame-ancestors 'none'") || strings.Contains(p, "unsafe") || r.Header.Get("Cache-Control") != "no-store" {
		t.Errorf("headers: %v", r.Header)
	}
	b.post(path, url.Values{"do": {"drop"}}, "Origin", s.url).has(http.StatusOK, "was dropped")
	b.get("/quarantine").has(http.StatusOK, "!was dropped")
	b.get(path).has(http.StatusNotFound, "replayed or dropped")
}

func TestUnknownAddressesAreExplainedToBrowsersAndStayProblemsForPrograms(t *testing.T) {
	b := newSite(t, rbac.None).browser(rbac.None)
	b.get("/graphs/<b>", "Accept", asBrowser).has(0, "Page not found", `href="/quarantine"`, "/openapi.json", "!Did you mean", "!<b>")
	b.get("/Job/x/", "Accept", asBrowser).has(0, `Did you mean <a href="/jobs/x">`)
	b.get("/audit/x/y", "Accept", asBrowser).has(0, `Did you mean <a href="/audit">`)
	for _, accept := range []string{"", "*/*", "application/json", "text/html, image/gif, image/jpeg, *; q=.2, */*; q=.2"} {
		for _, path := range []string{"/nothing", "/api/v1/nothing", "/static/", "/static/nothing.js"} {
			b.get(path, "Accept", accept).has(http.StatusNotFound, `"detail":"unknown route `+path)
		}
	}
	b.get("/", "Accept", "application/json").has(http.StatusNotFound, `"detail":"unknown route /`)
	b.send(http.MethodDelete, "/api/v1/status", "", "Accept", asBrowser).has(http.StatusMethodNotAllowed, `"detail"`)
	b.get("/api/v1/status", "Accept", asBrowser).has(http.StatusUnauthorized, `"detail"`)
}

func TestASlowPageSendsItsFrameAhead(t *testing.T) {
	answers := make(chan error)
	stalled := func(w http.ResponseWriter, r *http.Request, own http.Handler) {
		select {
		case err := <-answers:
			if err != nil {
				httpapi.WriteProblem(w, httpapi.UnavailableProblem(err, 0))
			} else {
				own.ServeHTTP(w, r)
			}
		case <-r.Context().Done():
		}
	}
	b := newSite(t, rbac.Viewer).with(Routes{"GET /api/v1/quarantine": stalled}).browser(rbac.None)
	for want, err := range map[string]error{"No quarantined messages": nil, "data-retry>": errors.New("shard 3 has no leader"), "left": errors.New("")} {
		req, _ := http.NewRequest(http.MethodGet, b.url+"/quarantine", nil)
		req.Header.Set("Accept", asBrowser)
		res, failed := b.http.Do(req)
		must(t, failed)
		body := bufio.NewReader(res.Body)
		for line := ""; !strings.Contains(line, "<progress"); {
			line, failed = body.ReadString('\n')
			must(t, failed)
		}
		if want != "left" { // whose question ends, or the server would not close
			answers <- err
			if rest, _ := io.ReadAll(body); !strings.Contains(string(rest), want) || strings.Contains(string(rest), "<html") {
				t.Errorf("no %q in the rest:\n%s", want, rest)
			}
		}
		res.Body.Close()
	}
}

func TestFilesAreCompressedAndNotSentTwice(t *testing.T) {
	b := newSite(t, rbac.None).browser(rbac.None)
	r := b.get("/static/console.js").has(http.StatusOK, "import")
	if !r.Uncompressed || !strings.HasPrefix(r.Header.Get("Content-Type"), "text/javascript") {
		t.Errorf("compressed %v, %v", r.Uncompressed, r.Header)
	}
	b.get("/static/console.js", "If-None-Match", r.Header.Get("ETag")).has(http.StatusNotModified)
	b.get("/static/console.css", "If-None-Match", r.Header.Get("ETag")).has(http.StatusOK)
}
