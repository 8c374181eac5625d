package devicecmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

// effectsTimeout keeps an unreachable database from delaying a deletion.
const effectsTimeout = 5 * time.Second

// warnOfDatabaseObjects names the objects of users that a deletion of data affects. A failure does not prevent the deletion.
func warnOfDatabaseObjects(ctx context.Context, cl *client.Client) {
	ctx, cancel := context.WithTimeout(ctx, effectsTimeout)
	defer cancel()
	effects, err := cl.DeletionEffects(ctx)
	// Other errors come from limited tokens.
	if errors.Is(err, v1.ErrUnavailable) || errors.Is(err, context.DeadlineExceeded) {
		effects.Warnings = []string{"the aggregates, views and keys in the database could not be checked: " + err.Error()}
	}
	for _, warning := range effects.Warnings {
		fmt.Fprintln(output.Stderr, "warning:", output.Printable(warning))
	}
}
