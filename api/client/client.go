package client

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/lib/tcp"
)

const (
	dialTimeout   = 5 * time.Second
	headerTimeout = time.Minute // a publish may wait for its commit for 15 s, a cluster-wide query for longer
	idlePerHost   = 64          // as many as a busy importer keeps open
	// aggregateTimeout exceeds the five minutes after which a node ends the computation of a page, and says so.
	aggregateTimeout = 5*time.Minute + 30*time.Second

	retriesDefault = 4
	// repeatWithin bounds the time in which a question is repeated by default: longer
	// than a fail-over, and short enough for somebody who waits for the answer.
	repeatWithin  = 4 * time.Second
	backoffMin    = 100 * time.Millisecond
	backoffMax    = 5 * time.Second
	retryAfterMax = 30 * time.Second // a longer Retry-After is shortened to this

	problemBytesMax = 1 << 20 // 1,000 line errors fit
)

// Config says which node to ask and how.
type Config struct {
	URL string      // base address, "http://127.0.0.1:8080"
	TLS *tls.Config // for https://; nil trusts the authorities of the system
	// Token is shown with every request, "" is none. Without https, whoever is on the way can read it.
	Token string
	HTTP  *http.Client // nil is one with timeouts that fit; an overall Timeout would cut streams
	// Retries is how often a harmless call is repeated, negative is never. 0 is 4, and no
	// repeat later than 4 s after the call began, unless it publishes or was refused with 429.
	Retries int
}

// Validate returns every problem of the configuration.
func (c *Config) Validate() error {
	_, err := c.base()
	return err
}

func (c *Config) base() (*url.URL, error) {
	u, err := url.Parse(c.URL)
	if err == nil && (u.Scheme != "http" && u.Scheme != "https" || u.Host == "") {
		err = errors.New("missing scheme or host")
	}
	if err != nil {
		if parse := (*url.Error)(nil); errors.As(err, &parse) {
			err = parse.Err // without the address, which may have a password
		}
		return nil, fmt.Errorf("api address %q is not a URL (%w): use http://HOST:PORT", c.URL[strings.LastIndexByte(c.URL, '@')+1:], err)
	}
	return u, nil
}

// Client asks one node, which answers for the whole cluster.
type Client struct {
	base    *url.URL
	token   string
	http    *http.Client
	slow    *http.Client // for aggregates
	retries int
	within  time.Duration // bounds the repeats of what does not publish, 0 does not
	warn    *func(string) // a pointer keeps Client comparable
}

// New checks the configuration; it connects to nothing.
func New(cfg Config) (*Client, error) {
	base, err := cfg.base()
	if err != nil {
		return nil, err
	}
	c := &Client{base: base, token: cfg.Token, http: cfg.HTTP, slow: cfg.HTTP, retries: cfg.Retries}
	if c.http == nil {
		c.http = newHTTPClient(cfg.TLS, headerTimeout)
		c.slow = newHTTPClient(cfg.TLS, aggregateTimeout)
	}
	switch {
	case c.retries == 0:
		c.retries, c.within = retriesDefault, repeatWithin
	case c.retries < 0:
		c.retries = 0
	}
	return c, nil
}

func newHTTPClient(conf *tls.Config, timeout time.Duration) *http.Client {
	return &http.Client{Transport: &http.Transport{
		Proxy:                 http.ProxyFromEnvironment,
		DialContext:           tcp.DialContext(&net.Dialer{Timeout: dialTimeout}),
		TLSClientConfig:       conf,
		TLSHandshakeTimeout:   dialTimeout,
		ResponseHeaderTimeout: timeout,
		MaxIdleConnsPerHost:   idlePerHost,
		IdleConnTimeout:       time.Minute,
	}}
}

// Close lets the idle connections go. Calls under way are not touched.
func (c *Client) Close() {
	c.http.CloseIdleConnections()
	c.slow.CloseIdleConnections()
}

// Error is what a node answered instead of a success.
type Error struct {
	v1.Problem
	Request    string        // "GET /api/v1/status"
	RetryAfter time.Duration // 0 when the node gave none
}

func (e *Error) Error() string {
	return fmt.Sprintf("%s: %d %s: %s", e.Request, e.Status, e.Title, e.Detail)
}

// Is compares with the sentinels of package api/v1.
func (e *Error) Is(target error) bool {
	switch target {
	case v1.ErrNotFound:
		return e.Status == http.StatusNotFound
	case v1.ErrInvalid:
		return e.Status == http.StatusBadRequest || e.Status == http.StatusUnprocessableEntity
	case v1.ErrPrecondition:
		return e.Status == http.StatusPreconditionFailed
	case v1.ErrConflict:
		return e.Status == http.StatusConflict
	case ErrFeedDropped:
		return e.Status == http.StatusGone && strings.Contains(e.Request, feedPath)
	case v1.ErrUnavailable:
		return transient(e.Status)
	}
	return false
}

func transient(status int) bool {
	switch status {
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return true
	}
	return false
}

// call describes one request so that it can be sent again.
type call struct {
	method string
	path   string // begins with /, escaped
	query  url.Values
	header http.Header
	body   []byte
	stream io.Reader // instead of body; forbids a repeat
	once   bool
}

func (r *call) String() string { return r.method + " " + r.path }

func (r *call) isAggregate() bool {
	return strings.HasSuffix(r.path, "/readings") && r.query.Has("step")
}

// do sends a call, again where that is harmless, and returns a success whose
// body the caller closes.
func (c *Client) do(ctx context.Context, r *call) (*http.Response, error) {
	began := time.Now()
	for attempt := 0; ; attempt++ {
		res, err := c.send(ctx, r)
		if err == nil || r.once || r.stream != nil || attempt >= c.retries || ctx.Err() != nil {
			return res, err
		}
		wait := retry.Jitter(retry.Delay(attempt, backoffMin, backoffMax))
		var answered *Error
		if errors.As(err, &answered) {
			if !transient(answered.Status) {
				return nil, err
			}
			if answered.RetryAfter > 0 {
				wait = min(answered.RetryAfter, retryAfterMax)
			}
		}
		busy := answered != nil && answered.Status == http.StatusTooManyRequests
		if late := time.Since(began)+wait > c.within; late && c.within > 0 && !busy && r.header.Get("Idempotency-Key") == "" {
			return nil, err // it says what is missing
		}
		if retry.Sleep(ctx, wait) != nil {
			return nil, err // more use than "context canceled"
		}
	}
}

func (c *Client) send(ctx context.Context, r *call) (*http.Response, error) {
	target := strings.TrimSuffix(c.base.String(), "/") + r.path
	if len(r.query) > 0 {
		target += "?" + r.query.Encode()
	}
	body := r.stream
	if body == nil && r.body != nil {
		body = bytes.NewReader(r.body)
	}
	req, err := http.NewRequestWithContext(ctx, r.method, target, body)
	if err != nil {
		return nil, fmt.Errorf("build request %s: %w", r, err)
	}
	for k, v := range r.header {
		req.Header[k] = v
	}
	if c.token != "" {
		req.Header.Set("Authorization", "Bearer "+c.token)
	}
	sender := c.http
	if r.isAggregate() {
		sender = c.slow
	}
	res, err := sender.Do(req)
	if err != nil {
		if ctx.Err() != nil {
			return nil, fmt.Errorf("%s: %w", r, ctx.Err())
		}
		var u *url.Error
		if errors.As(err, &u) {
			err = u.Err // without the method and address that we name ourselves
		}
		return nil, fmt.Errorf("%s at %s: %w: check that the node is running and that this is its HTTP address", r, c.base.Host, err)
	}
	if res.StatusCode < 300 {
		if r.method != http.MethodGet { // queries have their warnings in the body, too
			c.passWarnings(res.Header)
		}
		return res, nil
	}
	defer func() { _ = res.Body.Close() }()
	return nil, readError(r, res)
}

// readError understands problems, and what a proxy may answer in their place.
func readError(r *call, res *http.Response) error {
	e := &Error{Request: r.String()}
	text, _ := io.ReadAll(io.LimitReader(res.Body, problemBytesMax)) // a part of it is better than none
	switch err := json.Unmarshal(text, &e.Problem); {
	case err == nil && e.Detail != "":
	case prometheusError(text) != "":
		e.Problem = v1.Problem{Detail: prometheusError(text)}
	case strings.Contains(string(text), "HTTP request to an HTTPS server"): // the answer of net/http
		e.Problem = v1.Problem{Detail: "the node requires TLS: use https://"}
	default:
		e.Problem = v1.Problem{Detail: fmt.Sprintf("the response is not a Sluice API error (%.120q): check the address", text)}
	}
	e.Status, e.Title = res.StatusCode, http.StatusText(res.StatusCode)
	if s, err := strconv.Atoi(res.Header.Get("Retry-After")); err == nil && s > 0 {
		e.RetryAfter = time.Duration(s) * time.Second
	}
	return e
}

// get asks for JSON.
func get[T any](ctx context.Context, c *Client, path string, query url.Values) (T, error) {
	return ask[T](ctx, c, &call{method: http.MethodGet, path: path, query: query})
}

func ask[T any](ctx context.Context, c *Client, r *call) (T, error) {
	var v T
	res, err := c.do(ctx, r)
	if err != nil {
		return v, err
	}
	defer func() { _ = res.Body.Close() }()
	if res.StatusCode == http.StatusNoContent {
		return v, nil
	}
	if err := json.NewDecoder(res.Body).Decode(&v); err != nil {
		return v, fmt.Errorf("read response to %s: %w", r, err)
	}
	_, _ = io.Copy(io.Discard, io.LimitReader(res.Body, 512)) // the rest of the line, so that the connection is used again
	return v, nil
}
