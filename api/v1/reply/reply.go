package reply

import (
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

// RetryAfterDefault is the Retry-After of a 503 without a better estimate.
const RetryAfterDefault = 2 * time.Second

// ProblemContentType marks every answer that is not a success (RFC 9457).
const ProblemContentType = "application/problem+json"

// Problem is an RFC 9457 problem. Its type is always "about:blank" and therefore
// absent: Title is the text of Status, Detail says what is wrong and what to do.
type Problem struct {
	Title  string `json:"title"`
	Status int    `json:"status"`
	Detail string `json:"detail"`
	// Counts says what became of the messages of POST /api/v1/telemetry.
	*Counts

	// RetryAfter is sent as the Retry-After header, unless it is 0.
	RetryAfter time.Duration `json:"-"`
}

func (p *Problem) Error() string { return p.Detail }

// GetStatus makes a Problem an error that huma answers with as it is.
func (p *Problem) GetStatus() int { return p.Status }

// GetHeaders adds Retry-After where it is known.
func (p *Problem) GetHeaders() http.Header {
	if p.RetryAfter <= 0 {
		return nil
	}
	seconds := int64(math.Ceil(p.RetryAfter.Seconds()))
	return http.Header{"Retry-After": {strconv.FormatInt(seconds, 10)}}
}

// ContentType names the media type for huma.
func (p *Problem) ContentType(string) string { return ProblemContentType }

// StatusClientClosed is nginx's number for a client that went away; nobody but
// the metrics sees it.
const StatusClientClosed = 499

// Problemf returns a problem with a formatted detail.
func Problemf(status int, format string, args ...any) *Problem {
	title := http.StatusText(status)
	if status == StatusClientClosed {
		title = "Client Closed Request"
	}
	return &Problem{Title: title, Status: status, Detail: fmt.Sprintf(format, args...)}
}

// Invalidf returns a problem with status 400.
func Invalidf(format string, args ...any) error {
	return Problemf(http.StatusBadRequest, format, args...)
}

// WriteProblem sends a problem.
func WriteProblem(w http.ResponseWriter, p *Problem) {
	h := w.Header()
	for k, v := range p.GetHeaders() {
		h[k] = v
	}
	h.Set("Content-Type", ProblemContentType)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-store")
	h.Del("Link")
	w.WriteHeader(p.Status)
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	_ = enc.Encode(p) // the client is gone if this fails, nobody to tell
}

// Counts answers POST /api/v1/telemetry, in messages. Refused and Unknown are
// absent when 0; Unknown comes only inside a 503.
type Counts struct {
	Received      int         `json:"received"`
	Applied       int         `json:"applied"`
	Duplicate     int         `json:"duplicate"`
	Quarantined   int         `json:"quarantined"`
	Refused       int         `json:"refused,omitempty"`
	Unknown       int         `json:"unknown,omitempty" doc:"messages that may not be durable and should be resent"`
	Errors        []LineError `json:"errors" nullable:"false"`
	ErrorsOmitted int         `json:"errors_omitted,omitempty" doc:"number of additional errors not listed"`
	Warnings      []LineError `json:"warnings,omitempty" doc:"content skipped in otherwise accepted lines; first warning per line, for up to 1,000 lines"`
	Token         string      `json:"token,omitempty" doc:"read-your-writes token: a query with after_write=token includes these messages on any node"`

	// Refusals counts Refused by cause. The server derives the HTTP status from it, and does not send it.
	Refusals [telemetry.RefusalTooLarge + 1]int `json:"-"`
	// Expired is the sum of telemetry.Result.Expired. The server sends it in a warning header.
	Expired int `json:"-"`
}

// LineError says why a line (counted from 1; in an array the element), or a part of
// it, has not been applied.
type LineError struct {
	Line   int    `json:"line"`
	Reason string `json:"reason"`
}
