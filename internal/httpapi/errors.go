package httpapi

import (
	"github.com/sluice-iot/sluice/api/v1/apitype"
	"github.com/sluice-iot/sluice/api/v1/reply"
)

// RetryAfterDefault is what a 503 without a better estimate suggests: about the
// time of an election without the failure detector's help.
const RetryAfterDefault = reply.RetryAfterDefault

// UnavailableError is an ErrUnavailable with a Reason, a cause Err, and the time RetryAfter (0 is RetryAfterDefault).
type UnavailableError = apitype.UnavailableError
