package notify

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/sluice-iot/sluice/internal/alerting/alertapi"
	"github.com/sluice-iot/sluice/internal/alerting/alertlog"
)

// sendTimeout bounds one message or request.
const sendTimeout = 15 * time.Second

// outcome is the result of one message or request.
type outcome struct {
	delivered  bool
	response   string // or the error
	partial    bool   // delivered, but not to every recipient
	rejected   bool   // because of its content, so other alerts may succeed
	retryAfter time.Duration
}

// batchSize is the number of alerts in one message or request.
func (r *receiver) batchSize() int {
	switch r.Type {
	case alertapi.ReceiverWebhook:
		return r.MaxAlerts
	case alertapi.ReceiverAlertmanager:
		return batchMax
	}
	return math.MaxInt
}

// send makes one attempt to deliver at least one alert.
func (r *receiver) send(ctx context.Context, items []alertlog.Item, now time.Time) outcome {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	var out outcome
	var err error
	switch r.Type {
	case alertapi.ReceiverMail:
		out, err = r.sendMail(ctx, newMessage(r.name, items), now)
	case alertapi.ReceiverSlack:
		out, err = r.postJSON(ctx, r.url, slackBody(newMessage(r.name, items)))
	case alertapi.ReceiverAlertmanager:
		out, err = r.postJSON(ctx, alertmanagerURL(r.url), r.alertmanagerBody(items, now))
	default:
		out, err = r.sendWebhook(ctx, newMessage(r.name, items), now)
	}
	if err != nil {
		if out.response = err.Error(); errors.Is(ctx.Err(), context.DeadlineExceeded) {
			out.response = "timeout after " + sendTimeout.String() + ": " + out.response
		}
	}
	out.response = r.redact(out.response)
	return out
}
