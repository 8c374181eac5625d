package v1

import (
	"errors"

	"github.com/sluice-iot/sluice/api/v1/apitype"
	"github.com/sluice-iot/sluice/api/v1/reply"
)

// Errors a service returns, wrapped with what it was doing; everything else is
// answered with 500 and logged. context.DeadlineExceeded and
// store.ErrUnavailable count as ErrUnavailable.
var (
	ErrNotFound    = apitype.ErrNotFound    // 404
	ErrInvalid     = apitype.ErrInvalid     // 400; the text is shown to the user
	ErrConflict    = apitype.ErrConflict    // 409; the text is shown to the user
	ErrUnavailable = apitype.ErrUnavailable // 503 with Retry-After
	// ErrPrecondition answers a write under a precondition that did not hold.
	ErrPrecondition = errors.New("precondition failed") // 412
)

// ProblemContentType marks every answer that is not a success (RFC 9457).
const ProblemContentType = reply.ProblemContentType

// Problem is an RFC 9457 problem, with Title, Status and Detail. It includes the Counts of a write request.
type Problem = reply.Problem

// Counts is the response to POST /api/v1/telemetry: the number of messages with each outcome.
type Counts = reply.Counts

// LineError gives the Reason why a Line, counted from 1, was not applied in full.
type LineError = reply.LineError
