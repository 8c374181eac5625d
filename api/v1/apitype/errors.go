package apitype

import (
	"errors"
	"fmt"
	"time"
)

// Errors with their own HTTP status.
var (
	ErrInvalid     = errors.New("invalid request")                    // 400
	ErrNotFound    = errors.New("not found")                          // 404
	ErrConflict    = errors.New("conflicts with the cluster's state") // 409
	ErrUnavailable = errors.New("unavailable")                        // 503
)

// UnavailableError is an ErrUnavailable that knows when to come back.
type UnavailableError struct {
	Reason     string        // what is missing, "shard 7 has no leader"
	RetryAfter time.Duration // 0 is the default of the server
	Err        error         // the cause, may be nil
}

func (e *UnavailableError) Error() string {
	if e.Err == nil {
		return e.Reason
	}
	if e.Reason == "" {
		return e.Err.Error()
	}
	return fmt.Sprintf("%s: %v", e.Reason, e.Err)
}

// Unwrap gives the cause.
func (e *UnavailableError) Unwrap() error { return e.Err }

// Is makes errors.Is(err, ErrUnavailable) true.
func (e *UnavailableError) Is(target error) bool { return target == ErrUnavailable }

// ReadyButError is what Cluster.Ready returns of a node that takes publishes although something
// is wrong. To call it not ready would stop a rolling change that mends it.
type ReadyButError struct{ Cause string }

func (e *ReadyButError) Error() string { return e.Cause }
