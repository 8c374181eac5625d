package connect

import (
	"context"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

const (
	awaitEvery = 500 * time.Millisecond
	// attemptMax bounds one attempt: a node that stands still accepts connections, and says nothing.
	attemptMax = 30 * time.Second
)

// PermanentError is an error that waiting does not cure.
type PermanentError struct{ Err error }

// Error implements error.
func (e PermanentError) Error() string { return e.Err.Error() }

// Await tries until f succeeds or the time is over, with the first node that answers each time, and tells on
// stderr what it waits for.
func (a *APIFlags) Await(ctx context.Context, within time.Duration, f func(context.Context, *client.Client) error) error {
	said := ""
	for end := time.Now().Add(within); ; {
		node, over := *a, false
		attempt, cancel := context.WithTimeout(ctx, attemptMax)
		asked := false
		err := node.With(func(cl *client.Client) error {
			asked = true
			err := f(attempt, cl)
			if f, ok := err.(PermanentError); ok { //nolint:errorlint // never wrapped
				err, over = f.Err, true
			}
			return err
		})
		cancel()
		if err == nil || over || !asked || time.Now().After(end) {
			return err
		}
		if err.Error() != said {
			said = err.Error()
			fmt.Fprintln(output.Stderr, "waiting:", said)
		}
		if !retry.Wait(ctx, awaitEvery) {
			return err
		}
	}
}
