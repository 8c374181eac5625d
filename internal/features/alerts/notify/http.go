package notify

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/internal/features/alerts/hook"
)

const (
	responseReadMax = 16 << 10
	retryAfterMax   = 10 * time.Minute
)

func (r *receiver) sendWebhook(ctx context.Context, m *message, now time.Time) (outcome, error) {
	var body []byte
	var err error
	if r.template != nil {
		body, err = r.template.render(ctx, m)
	} else {
		body, err = json.Marshal(m)
	}
	if err != nil {
		return outcome{rejected: ctx.Err() == nil}, err
	}
	header := http.Header{"Content-Type": {r.ContentType}}
	if r.Secret != "" {
		stamp := strconv.FormatInt(now.Unix(), 10)
		header.Set("X-Sluice-Timestamp", stamp)
		header.Set("X-Sluice-Signature", hook.Signature(r.Secret, stamp, body))
	}
	return r.post(ctx, r.url, header, body)
}

func (r *receiver) postJSON(ctx context.Context, to *url.URL, v any) (outcome, error) {
	body, err := json.Marshal(v)
	if err != nil {
		return outcome{}, fmt.Errorf("encode notification: %w", err)
	}
	return r.post(ctx, to, http.Header{"Content-Type": {contentJSON}}, body)
}

func (r *receiver) post(ctx context.Context, to *url.URL, header http.Header, body []byte) (outcome, error) {
	var connected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }})
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, to.String(), bytes.NewReader(body))
	if err != nil {
		return outcome{}, errors.New("invalid url")
	}
	req.Header = header
	header.Set("User-Agent", "Sluice")
	for name, value := range r.Headers {
		header.Set(name, value)
	}
	res, err := r.client.Do(req)
	if u := (*url.Error)(nil); errors.As(err, &u) {
		err = u.Err // without the URL
	}
	if err != nil {
		return outcome{unavailable: !connected.Load()}, fmt.Errorf("post to %s: %w", to.Host, err)
	}
	defer func() { _ = res.Body.Close() }()
	out := outcome{delivered: res.StatusCode/100 == 2, response: res.Status}
	text, _ := io.ReadAll(io.LimitReader(res.Body, responseReadMax)) // the status decides
	if text = bytes.TrimSpace(text); len(text) > 0 {
		out.response += ": " + string(text)
	}
	out.retryAfter = hook.RetryAfter(res.Header, time.Now(), retryAfterMax)
	out.unavailable = out.retryAfter > 0
	out.clientError = res.StatusCode/100 == 4 && res.StatusCode != http.StatusTooManyRequests && res.StatusCode != http.StatusUnauthorized
	return out, nil
}

// basicAuth returns the credentials of a URL as they appear in the Authorization header.
func basicAuth(user *url.Userinfo) string {
	password, _ := user.Password()
	if cmp.Or(user.Username(), password) == "" {
		return ""
	}
	return base64.StdEncoding.EncodeToString([]byte(user.Username() + ":" + password))
}
