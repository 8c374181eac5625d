package v1

import (
	"errors"
	"math"
	"net/http"
	"strconv"
	"time"

	"github.com/sluice-iot/sluice/device"
)

// Errors a Backend returns, wrapped with what it was doing; everything else is
// answered with 500 and logged. context.DeadlineExceeded and
// store.ErrUnavailable count as ErrUnavailable.
var (
	ErrNotFound    = device.ErrNotFound                               // 404
	ErrInvalid     = device.ErrInvalid                                // 400; the text is shown to the user
	ErrConflict    = errors.New("conflicts with the cluster's state") // 409; the text is shown to the user
	ErrUnavailable = errors.New("unavailable")                        // 503 with Retry-After
	// ErrPrecondition answers a write under a precondition that did not hold.
	ErrPrecondition = errors.New("precondition failed") // 412
)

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
