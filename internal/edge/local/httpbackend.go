package local

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sluice-iot/sluice/api/v1/reply"
	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/telemetry"
)

// httpRequest is the state of an authenticated request. Only its handler's goroutine uses it.
type httpRequest struct {
	rights
	queueFull bool // its remaining messages are refused without a wait
}

type httpRequestKey struct{}

func requestOf(ctx context.Context) *httpRequest { return ctx.Value(httpRequestKey{}).(*httpRequest) }

// httpBackend implements httpingest.Backend and httpingest.Metrics.
type httpBackend struct {
	intake edge.Intake
	faults *faults
}

func (b httpBackend) Publish(ctx context.Context, p *telemetry.Publish, done func(telemetry.Result)) {
	r := requestOf(ctx)
	if r.queueFull {
		done(telemetry.Result{Refused: 1, Refusal: telemetry.RefusalQuota, Reason: "the agent's queue is full"})
		return
	}
	payload, denied := r.withoutDenied(p.Payload)
	if payload == nil {
		done(denied)
		return
	}
	p.Payload, p.May, p.Token = payload, r.actsFor, false
	ctx, cancel := context.WithTimeout(ctx, httpWaitTimeout)
	defer cancel()
	b.intake.Publish(ctx, p, func(result telemetry.Result) {
		result.Refused += denied.Refused
		result.Refusal, result.Reason = cmp.Or(result.Refusal, denied.Refusal), cmp.Or(result.Reason, denied.Reason)
		done(result)
	})
	r.queueFull = ctx.Err() != nil
}

// withoutDenied removes the messages of other devices from an array, and returns nil if none is left. The readers of line
// protocol and remote write combine many lines into one array, and one denied device must not cost the others.
func (r rights) withoutDenied(payload []byte) (allowed []byte, denied telemetry.Result) {
	if !bytes.HasPrefix(payload, []byte("[")) {
		return payload, denied
	}
	var kept []string
	gjson.ParseBytes(payload).ForEach(func(_, m gjson.Result) bool {
		if device := m.Get("device_id").Str; device == "" || r.actsFor(device) {
			kept = append(kept, m.Raw)
		} else {
			denied = telemetry.Result{Refused: denied.Refused + 1, Refusal: telemetry.RefusalDenied, Reason: r.denial(device)}
		}
		return true
	})
	switch {
	case denied.Refused == 0 || !json.Valid(payload):
		return payload, telemetry.Result{}
	case kept == nil:
		return nil, denied
	}
	return []byte("[" + strings.Join(kept, ",") + "]"), denied
}

func (b httpBackend) Now() int64 { return b.intake.Now() }

// KeyPrefix ends with a character that no key contains.
func (httpBackend) KeyPrefix(ctx context.Context) string { return requestOf(ctx).name + " " }

func (httpBackend) Problem(_ context.Context, err error) *reply.Problem {
	p, ok := errors.AsType[*reply.Problem](err)
	if !ok {
		p = reply.Problemf(http.StatusServiceUnavailable, "%v: retry in %s", err, reply.RetryAfterDefault)
		p.RetryAfter = reply.RetryAfterDefault
	}
	return p
}

func (b httpBackend) Outcomes(c *reply.Counts) {
	if c.Refused > 0 {
		b.faults.report(faultPublish, "listener", "http", "messages", c.Refused, "err", c.Errors[0].Reason)
	}
}

// The agent has no write tokens, traces or metrics.

func (httpBackend) ClusterID() string                       { return "" }
func (httpBackend) Ready(context.Context) error             { return nil }
func (httpBackend) TraceRefusal(*telemetry.Publish, string) {}
func (httpBackend) Received(int64)                          {}
func (httpBackend) Replayed()                               {}
func (httpBackend) Unread(string, int)                      {}
