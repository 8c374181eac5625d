package httpingest

import (
	"context"
	"time"
)

// staleAfter is far above the time for which a request waits in the socket of a busy node.
const staleAfter = 500 * time.Millisecond

type inputAgeKey struct{}

// WithInputAge returns the context for the requests of a connection. age returns the time since its latest input arrived.
func WithInputAge(ctx context.Context, age func() time.Duration) context.Context {
	return context.WithValue(ctx, inputAgeKey{}, age)
}

// waited returns the microseconds for which a request has waited in its socket, as it does while the process is paused.
// A shard needs the true time of arrival to tell whether it may have forgotten the key of a retry.
func waited(ctx context.Context) int64 {
	inputAge, ok := ctx.Value(inputAgeKey{}).(func() time.Duration)
	if !ok {
		return 0
	}
	if age := inputAge(); age > staleAfter {
		return age.Microseconds()
	}
	return 0
}
