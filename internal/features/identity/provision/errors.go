package provision

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/sluice-iot/sluice/shard/device"
)

// Error is why a device does not get what it asks for, in the words of AWS IoT Core. The message names the cause.
type Error struct {
	Status  int    `json:"statusCode"` // as of HTTP
	Code    string `json:"errorCode"`
	Message string `json:"errorMessage"`
}

func (e *Error) Error() string { return e.Message }

// Is makes an Error a device.ErrInvalid, if the same would be refused again.
func (e *Error) Is(target error) bool {
	return target == device.ErrInvalid && e.Status < http.StatusInternalServerError && e.Status != http.StatusTooManyRequests
}

func refuse(status int, code, format string, args ...any) *Error {
	return &Error{status, code, fmt.Sprintf(format, args...)}
}

func invalid(err error) *Error { return refuse(http.StatusBadRequest, "InvalidRequest", "%v", err) }

func denied(format string, args ...any) *Error {
	return refuse(http.StatusForbidden, "AccessDenied", format, args...)
}

func conflict(format string, args ...any) *Error {
	return refuse(http.StatusConflict, "ResourceConflict", format, args...)
}

func busy(format string, args ...any) *Error {
	return refuse(http.StatusTooManyRequests, "TooManyRequests", format, args...)
}

// Of makes an Error of any. One that says nothing about the request is for another try.
func Of(err error) *Error {
	if e := (*Error)(nil); errors.As(err, &e) {
		return e
	}
	return refuse(http.StatusServiceUnavailable, "ServiceUnavailable", "retry the same request: %v", err)
}
