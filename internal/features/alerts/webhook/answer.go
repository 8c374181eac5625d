package webhook

import (
	"net/http"
	"time"

	"github.com/sluice-iot/sluice/internal/features/alerts/hook"
)

// answerError is an answer that does not take the event.
type answerError struct {
	status string
	final  bool          // another attempt would not change it
	after  time.Duration // for which the receiver wants to be left alone
}

func (e *answerError) Error() string { return "receiver returned " + e.status }

// judge is nil for an answer that takes the event.
func judge(res *http.Response, now time.Time) error {
	switch c := res.StatusCode; {
	case c >= 200 && c < 300:
		return nil
	case c >= 500, c == http.StatusRequestTimeout, c == http.StatusTooEarly, c == http.StatusTooManyRequests:
		return &answerError{status: res.Status, after: retryAfter(res.Header, now)}
	}
	return &answerError{status: res.Status, final: true}
}

func retryAfter(h http.Header, now time.Time) time.Duration {
	return hook.RetryAfter(h, now, retryAfterMax)
}
