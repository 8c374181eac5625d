package webhook

import (
	"net/http"
	"strconv"
	"strings"
	"time"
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

// retryAfter reads the header of that name: seconds, or a date by the clock of the
// receiver, which its header Date shows.
func retryAfter(h http.Header, now time.Time) time.Duration {
	text := strings.TrimSpace(h.Get("Retry-After"))
	if n, err := strconv.ParseUint(text, 10, 64); err == nil {
		return time.Duration(min(n, uint64(retryAfterMax/time.Second))) * time.Second
	}
	at, err := http.ParseTime(text)
	if err != nil {
		return 0
	}
	if date, err := http.ParseTime(h.Get("Date")); err == nil {
		now = date
	}
	return min(max(0, at.Sub(now)), retryAfterMax)
}
