package httpapi

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/sluice-iot/sluice/internal/auth/httpauth"
)

// info travels with a request, so that the outermost handler learns the findings of the inner ones.
type info struct {
	route      string
	cause      string     // of a problem
	entry      AuditEntry // nil unless the request is recorded
	user       string     // the caller of a recorded request
	res        *response
	request    *http.Request
	fromDevice bool                     // a device has logged in on a route of AWS
	groups     *GroupScope              // nil: the request may access all devices
	recheck    func() *httpauth.Refusal // see Recheck
}

type infoKey struct{}

// noRoute is the label of requests that match no route: a bounded one.
const noRoute = "none"

func infoOf(ctx context.Context) *info {
	if i, ok := ctx.Value(infoKey{}).(*info); ok {
		return i
	}
	return &info{route: noRoute}
}

// RouteOf returns the pattern of the request that a context belongs to.
func RouteOf(ctx context.Context) string { return infoOf(ctx).route }

// RequestOf returns the request that a context belongs to.
func RequestOf(ctx context.Context) *http.Request { return infoOf(ctx).request }

// UserOf returns the name of the caller of a recorded request, or "anonymous".
func UserOf(ctx context.Context) string { return cmp.Or(infoOf(ctx).user, "anonymous") }

// FromDevice reports whether a device has sent a request on a route of AWS.
func FromDevice(ctx context.Context) bool { return infoOf(ctx).fromDevice }

// Responding reports whether the status of the response has been sent.
func Responding(ctx context.Context) bool { return infoOf(ctx).res.status != 0 }

// SetCause gives the audit log the cause of an error that a route answers by itself.
func SetCause(ctx context.Context, cause string) { infoOf(ctx).cause = cause }

// ExtendProgressTimeout multiplies the time for which the client may accept no byte of the response.
func ExtendProgressTimeout(ctx context.Context, factor time.Duration) {
	infoOf(ctx).res.timeout *= factor
}
