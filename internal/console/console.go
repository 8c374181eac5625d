package console

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/auth/httpauth"
	"github.com/sluice-iot/sluice/telemetry"
)

// Config says where the console runs.
type Config struct {
	Node    telemetry.NodeID
	Version string
	// Secrets are the same on all nodes. The first seals cookies, each that is not empty opens them.
	Secrets []string
	// Nodes are those that a visitor can move to, this one included. It is called for each page and does not wait; nil is none.
	Nodes func() []Node
	// SignOn is nil without an identity provider.
	SignOn SingleSignOn
}

// Node has a console, too.
type Node struct {
	ID   telemetry.NodeID
	Zone telemetry.Zone
	HTTP string // host and port
}

// API is all that the console knows of the cluster. It is implemented by *httpapi.Server, which says what the methods do.
type API interface {
	Handler() http.Handler
	Who(r *http.Request) auth.Principal
	Allow(r *http.Request, need rbac.Role) *httpauth.Refusal
}

// Console implements httpapi.Pages. Its methods may be called from any goroutine.
type Console struct {
	logger  *slog.Logger
	cfg     Config
	api     API
	cookies cookies
	mux     *http.ServeMux
	pages   map[string]*page // by pattern
	pacer   pacer
	sensors sensorLists
}

// New makes a console; templates and files are read when they are first asked for.
func New(logger *slog.Logger, cfg Config, api API) (*Console, error) {
	if len(cfg.Secrets) == 0 || cfg.Secrets[0] == "" {
		return nil, errors.New("configure console: no secret for encrypting cookies")
	}
	jar, err := newCookies(cfg.Secrets)
	if err != nil {
		return nil, fmt.Errorf("derive cookie key: %w", err)
	}
	c := &Console{logger: logger, cfg: cfg, api: api, cookies: jar, mux: http.NewServeMux(), pages: map[string]*page{}}
	for _, p := range pages() {
		c.add(p)
	}
	return c, nil
}

// Page implements httpapi.Pages. A program is answered by the API where there is no page, and where it asks for JSON.
func (c *Console) Page(r *http.Request) (http.Handler, string) {
	if f := staticFileOf(r); f != nil {
		return f, "GET /static/"
	}
	_, pattern := c.mux.Handler(r)
	if p := c.pages[pattern]; p != nil && (p.title == "" || accepts(r, "text/html") || !accepts(r, "json")) {
		return c.mux, pattern
	}
	if accepts(r, "text/html") && accepts(r, "application/xhtml+xml") { // as browsers do; Java's HttpURLConnection has only the first
		return c.handler(&unknownPage), "none"
	}
	return nil, ""
}

func accepts(r *http.Request, mediaType string) bool {
	return strings.Contains(r.Header.Get("Accept"), mediaType)
}

// policy allows nothing inline, nothing from elsewhere, no frame around a page, and HTML from text only where live.js parses a page.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; form-action 'self'; " +
	"base-uri 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types page"

func protect(h http.Header) {
	h.Set("Content-Security-Policy", policy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	// Not no-referrer: forms would be posted with "Origin: null", and without TLS nothing else tells that they are ours.
	h.Set("Referrer-Policy", "same-origin")
}
