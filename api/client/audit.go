package client

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/url"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// Audit reads the audit log: lines of JSON as they were written, without their ends. A line is valid until the next one.
func (c *Client) Audit(ctx context.Context, s v1.AuditSelection) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		v := url.Values{}
		for name, text := range map[string]string{"after": s.After.String(), "log": s.Log, "who": s.Who, "action": s.Action, "from": instant(s.From), "to": instant(s.To)} {
			if text != "" {
				v.Set(name, text)
			}
		}
		r := &call{method: http.MethodGet, path: "/api/v1/audit", query: v}
		res, err := c.do(ctx, r)
		if err != nil {
			yield(nil, err)
			return
		}
		defer func() { _ = res.Body.Close() }()
		in := bufio.NewReaderSize(res.Body, 1<<20) // more than a line has
		for {
			line, err := in.ReadSlice('\n')
			if errors.Is(err, io.EOF) && len(line) == 0 {
				return
			}
			if err != nil {
				yield(nil, fmt.Errorf("read response to %s: %w", r, err))
				return
			}
			if !yield(line[:len(line)-1], nil) {
				return
			}
		}
	}
}

func instant(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339Nano)
}

// CheckAudit has the cluster compute the hashes of its audit log again, and tells those of the records at a position; of
// the newest ones where it names none.
func (c *Client) CheckAudit(ctx context.Context, at v1.AuditPosition) (v1.AuditCheck, error) {
	v := url.Values{}
	if len(at) > 0 {
		v.Set("at", at.String())
	}
	return get[v1.AuditCheck](ctx, c, "/api/v1/audit/check", v)
}

// AuditLimits say how much of the audit log is kept.
func (c *Client) AuditLimits(ctx context.Context) (v1.AuditLimits, error) {
	return get[v1.AuditLimits](ctx, c, "/api/v1/audit/limits", nil)
}

// SetAuditLimits changes them.
func (c *Client) SetAuditLimits(ctx context.Context, l v1.AuditLimits) error {
	body, err := json.Marshal(l)
	if err != nil {
		return fmt.Errorf("encode audit limits: %w", err)
	}
	_, err = ask[v1.AuditLimits](ctx, c, &call{method: http.MethodPut, path: "/api/v1/audit/limits", body: body, header: http.Header{"Content-Type": {"application/json"}}})
	return err
}
