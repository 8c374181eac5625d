package console

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/lib/clock"
)

const (
	// visitMax is longer than the API lets any of its answers take: an act on a job has 50 s.
	visitMax = time.Minute
	// formBytesMax takes the longest message, 512 KiB, with every byte escaped.
	formBytesMax = 2 << 20
	// openFormBytesMax is for forms that anybody may post.
	openFormBytesMax = 64 << 10
	// refreshHeader marks the requests by which live.js keeps a page fresh.
	refreshHeader = "Sluice-Refresh"
)

// visit is one request for a page.
type visit struct {
	console *Console
	page    *page
	r       *http.Request  // with the token of the login as its Authorization
	api     *client.Client // asks as the visitor
	refresh bool           // only what is live will be used

	who       auth.Principal // without a name unless something that counts was shown
	everybody rbac.Role
	loggedIn  bool   // there is the cookie of a login, whatever its token is worth by now
	notice    string // what the request before has left to be said
	out       *output
	warnings  []string // consequences of the changes that this request has made
}

func (c *Console) handler(p *page) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx := r.Context()
		if !p.download {
			var cancel func()
			ctx, cancel = context.WithTimeout(ctx, max(visitMax, p.timeout))
			defer cancel()
		}
		protect(w.Header())
		w.Header().Set("Cache-Control", "no-store")
		v := c.begin(w, r.Clone(ctx), p)
		defer v.out.close()
		a, err := v.answer()
		if err != nil {
			a = v.failed(err)
		}
		if err := a.write(v); err != nil {
			c.logger.ErrorContext(ctx, "page failed", "route", p.pattern, "err", err)
			_ = v.failed(failure(http.StatusInternalServerError, "this page could not be rendered: see the log of node %s", c.cfg.Node)).write(v) // it has been logged
		}
	})
}

func (c *Console) begin(w http.ResponseWriter, r *http.Request, p *page) *visit {
	v := &visit{console: c, page: p, r: r, refresh: r.Header.Get(refreshHeader) != "", out: &output{w: w, compress: acceptsGzip(r)}}
	v.who = c.api.Who(r)
	if token, ok := c.cookies.get(r, loginCookie, clock.Now()); ok {
		shown := r.Clone(r.Context())
		shown.Header.Set("Authorization", "Bearer "+token)
		if who := c.api.Who(shown); who.Name != "" || v.who.Name == "" { // a login that has ended hides no certificate, nor a proxy's word
			v.loggedIn, v.who, r.Header = true, who, shown.Header
		}
	}
	v.everybody = c.api.Who((&http.Request{URL: &url.URL{}}).WithContext(r.Context())).Role
	if r.Method == http.MethodGet && !v.scripted() {
		v.notice, _ = c.cookies.get(r, noticeCookie, clock.Now())
		c.cookies.remove(w, r, noticeCookie)
	}
	v.api, _ = client.New(client.Config{URL: inProcessURL, HTTP: v.http(), Retries: -1}) // the address is a good one
	v.api = v.api.WithWarnings(func(text string) { v.warnings = append(v.warnings, text) })
	return v
}

func (v *visit) answer() (answer, error) {
	if !v.May(v.page.role) {
		if err := v.refusal(v.r, v.page.role); err != nil {
			return nil, err
		}
	}
	if v.r.Method == http.MethodPost {
		most := int64(formBytesMax)
		if v.page.role == rbac.Anybody {
			most = openFormBytesMax
		}
		v.r.Body = http.MaxBytesReader(v.out.w, v.r.Body, most)
		if err := v.r.ParseForm(); errors.As(err, new(*http.MaxBytesError)) {
			return nil, failure(http.StatusRequestEntityTooLarge, "nothing was done: the form exceeds %s; go back and shorten it", byteSize(most))
		} else if err != nil {
			return nil, failure(http.StatusBadRequest, "nothing was done: invalid form (%v); go back and resubmit it", err)
		}
	}
	if v.page.role != rbac.Anybody { // a login sets cookies, so its response must not begin early
		defer v.showProgress()()
	}
	return v.page.handle(v)
}

// refusal says why a request lacks a role. To open a page without having logged in is no offence for the audit log.
func (v *visit) refusal(r *http.Request, need rbac.Role) error {
	if r.Header.Get("Authorization") == "" && v.who.Name == "" {
		return failure(http.StatusUnauthorized, "this requires the role %s: log in", need)
	}
	if refusal := v.console.api.Allow(r, need); refusal != nil {
		return failure(refusal.Status, "%s", refusal.Text)
	}
	return nil
}

// May reports whether the visitor has a role.
func (v *visit) May(need rbac.Role) bool { return v.who.Role.May(need) || v.everybody.May(need) }

func (v *visit) ctx() context.Context { return v.r.Context() }

// scripted reports whether a script reads the answer.
func (v *visit) scripted() bool { return v.refresh || v.page.title == "" }

// with is this address with parameters replaced, given in pairs; an empty value removes one.
func (v *visit) with(pairs ...string) string {
	u := url.URL{Path: v.r.URL.Path, RawPath: v.r.URL.RawPath}
	query := v.r.URL.Query()
	for i := 0; i+1 < len(pairs); i += 2 {
		query.Set(pairs[i], pairs[i+1])
	}
	u.RawQuery = withoutEmpty(query).Encode()
	return u.String()
}

func withoutEmpty(query url.Values) url.Values {
	out := url.Values{}
	for name, values := range query {
		for _, value := range values {
			if value != "" {
				out.Add(name, value)
			}
		}
	}
	return out
}

// get asks a route of the API as the visitor.
func get[T any](v *visit, path string, query url.Values) (T, error) {
	return getWithin[T](v, visitMax, path, query)
}

// getWithin is get for a part that the rest of a page is not to wait for.
func getWithin[T any](v *visit, limit time.Duration, path string, query url.Values) (out T, err error) {
	ctx, cancel := context.WithTimeout(v.ctx(), limit)
	defer cancel()
	res, err := request(ctx, v, path, query)
	if err != nil {
		return out, err
	}
	defer func() { _ = res.Body.Close() }()
	if err := json.NewDecoder(res.Body).Decode(&out); err != nil {
		return out, fmt.Errorf("read response to GET %s: %w", path, err)
	}
	return out, nil
}

// request returns a successful response to a GET, whose body the caller closes.
func request(ctx context.Context, v *visit, path string, query url.Values) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, inProcessURL+path+"?"+withoutEmpty(query).Encode(), nil)
	if err != nil {
		return nil, fmt.Errorf("request %s: %w", path, err)
	}
	res, err := v.http().Do(req)
	if err != nil || res.StatusCode == http.StatusOK {
		return res, err
	}
	defer func() { _ = res.Body.Close() }()
	problem := &client.Error{Request: "GET " + path}
	if err := json.NewDecoder(res.Body).Decode(&problem.Problem); err != nil {
		return nil, fmt.Errorf("read %d response to GET %s: %w", res.StatusCode, path, err)
	}
	return nil, problem
}

// together runs functions side by side. A panic goes on in the caller, where the server catches it.
func together(all ...func()) {
	var running sync.WaitGroup
	panics := make(chan any, len(all))
	for _, f := range all {
		running.Go(func() {
			defer func() {
				if cause := recover(); cause != nil {
					panics <- cause
				}
			}()
			f()
		})
	}
	running.Wait()
	if len(panics) > 0 {
		panic(<-panics)
	}
}

// failure is an error whose text names cause and remedy.
func failure(status int, format string, args ...any) error {
	return &v1.Problem{Title: http.StatusText(status), Status: status, Detail: fmt.Sprintf(format, args...)}
}

func problemOf(err error) (p *v1.Problem) {
	var answered *client.Error
	switch {
	case errors.As(err, &answered):
		return &answered.Problem
	case errors.As(err, &p):
		return p
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return problemOf(failure(http.StatusServiceUnavailable, "timed out waiting for the cluster: check the Overview page"))
	}
	return problemOf(failure(http.StatusInternalServerError, "%v: retry, or use another node", err))
}

// detail is what a visitor is told of an error, "" of none.
func detail(err error) string {
	if err == nil {
		return ""
	}
	return problemOf(err).Detail
}

// localPath is text if that is an address of this console, so that no link sends a visitor elsewhere.
func localPath(text, fallback string) string {
	u, err := url.Parse(text)
	if err != nil || !strings.HasPrefix(text, "/") || strings.HasPrefix(text, "//") || strings.Contains(u.Path, `\`) {
		return fallback
	}
	return text
}
