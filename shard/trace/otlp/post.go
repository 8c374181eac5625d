package otlp

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/sluice-iot/sluice/internal/lib/retry"
)

const (
	requestMax      = 5 * time.Second
	retryAfter      = 500 * time.Millisecond // once: a collector that restarts for longer loses spans, not the node its memory
	throttleWaitMax = time.Minute            // spans wait this long for the end of a Retry-After; with a longer one they are lost
	throttleMax     = time.Hour              // bounds the effect of a wrong Retry-After
	answerBytesMax  = 4 << 10
)

// Config of an Exporter.
type Config struct {
	Endpoint            string   // http or https URL; one without a path gets /v1/traces
	Headers             []string // NAME=VALUE, sent with every request
	Node, Zone, Version string   // of the resource
}

// Validate returns every problem. It repeats no value, because they may be secret.
func (c *Config) Validate() error {
	var errs []error
	if u, err := url.Parse(c.Endpoint); err != nil || u.Hostname() == "" || u.Scheme != "http" && u.Scheme != "https" {
		errs = append(errs, errors.New("endpoint is not an http or https URL: use the OTLP/HTTP endpoint, such as http://collector:4318"))
	}
	for i, h := range c.Headers {
		if name, value, ok := strings.Cut(h, "="); !ok || !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value) {
			errs = append(errs, fmt.Errorf("entry %d of headers is not NAME=VALUE: use Authorization=Bearer TOKEN, for example", i+1))
		}
	}
	return errors.Join(errs...)
}

// newClient follows no redirect: the headers are meant for one server.
func newClient() *http.Client {
	return &http.Client{
		Transport: http.DefaultTransport.(*http.Transport).Clone(), Timeout: requestMax,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// post sends the batch, and tells how many of its spans the collector has not taken.
func (e *Exporter) post(ctx context.Context) (lost int, err error) {
	body, err := proto.Marshal(e.cfg.request(e.batch))
	if err != nil {
		return len(e.batch), fmt.Errorf("encode spans: %w", err)
	}
	if !e.wait(ctx, 0) {
		return len(e.batch), fmt.Errorf("rate limited by the collector until %s", e.notBefore.UTC().Format(time.RFC3339))
	}
	answer, again, err := e.attempt(ctx, body)
	if again && e.wait(ctx, retryAfter) {
		answer, _, err = e.attempt(ctx, body)
	}
	if err != nil {
		return len(e.batch), err
	}
	partial := field(answer, 1)
	if n, _ := protowire.ConsumeVarint(field(partial, 1)); n > 0 {
		return int(min(n, uint64(len(e.batch)))), fmt.Errorf("the collector rejected some spans: %q", field(partial, 2))
	}
	return 0, nil
}

// wait waits for the end of a Retry-After, and for at least a pause. It reports whether a request may follow.
func (e *Exporter) wait(ctx context.Context, pause time.Duration) bool {
	if pause = max(pause, time.Until(e.notBefore)); pause == 0 || pause > throttleWaitMax {
		return pause == 0
	}
	return retry.Wait(ctx, pause)
}

// parseRetryAfter reads seconds or a date; anything else is no delay.
func parseRetryAfter(text string, now time.Time) time.Duration {
	if seconds, err := strconv.ParseUint(text, 10, 32); err == nil {
		return min(time.Duration(seconds)*time.Second, throttleMax)
	}
	if date, err := http.ParseTime(text); err == nil {
		return min(max(date.Sub(now), 0), throttleMax)
	}
	return 0
}

// attempt sends once. again says that OTLP allows another attempt.
func (e *Exporter) attempt(ctx context.Context, body []byte) (answer []byte, again bool, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, e.cfg.Endpoint, bytes.NewReader(body))
	if err != nil {
		return nil, false, errors.New("invalid endpoint URL")
	}
	if req.URL.Path == "" || req.URL.Path == "/" {
		req.URL.Path = "/v1/traces"
	}
	for _, h := range e.cfg.Headers {
		name, value, _ := strings.Cut(h, "=")
		req.Header.Set(name, value)
	}
	req.Header.Set("Content-Type", "application/x-protobuf")
	res, err := e.client.Do(req)
	if err != nil { // without the URL, which may hold a key
		return nil, true, fmt.Errorf("post to %s: %w (OTLP over HTTP is usually on port 4318; 4317 is gRPC)", req.URL.Host, errors.Unwrap(err))
	}
	defer func() { _ = res.Body.Close() }() // only read
	switch res.StatusCode {
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		now := time.Now()
		again, e.notBefore = true, now.Add(parseRetryAfter(res.Header.Get("Retry-After"), now))
	}
	if res.StatusCode/100 != 2 {
		return nil, again, fmt.Errorf("%s returned %d %s", req.URL.Host, res.StatusCode, http.StatusText(res.StatusCode))
	}
	if strings.HasPrefix(res.Header.Get("Content-Type"), "text/html") {
		return nil, false, fmt.Errorf("%s returned a web page: it is not a collector", req.URL.Host)
	}
	answer, _ = io.ReadAll(io.LimitReader(res.Body, answerBytesMax)) // the status has said that it has them
	return answer, false, nil
}

// field is the value of a field of a protobuf message, nil if there is none. It reads ExportTraceServiceResponse, whose Go
// package would link gRPC.
func field(message []byte, want protowire.Number) []byte {
	for len(message) > 0 {
		number, kind, n := protowire.ConsumeField(message)
		if n < 0 {
			return nil
		}
		if number == want {
			_, _, tag := protowire.ConsumeTag(message)
			value := message[tag:n]
			if kind == protowire.BytesType {
				value, _ = protowire.ConsumeBytes(value)
			}
			return value
		}
		message = message[n:]
	}
	return nil
}
