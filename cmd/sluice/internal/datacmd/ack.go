package datacmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

type ackCmd struct {
	connect.APIFlags
	ID   []string `arg:"" help:"Anomaly ids, as shown in notifications and by sluice anomalies."`
	Undo bool     `help:"Withdraw the acknowledgement."`
}

// Run implements kong.
func (c *ackCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		for _, id := range c.ID {
			if err := c.apply(ctx, cl, id); errors.Is(err, v1.ErrNotFound) {
				return fmt.Errorf("anomaly %q not found: sluice anomalies --open lists the ids", id)
			} else if err != nil {
				return err
			}
		}
		return nil
	})
}

// apply prints the resulting state, because another user may have been first.
func (c *ackCmd) apply(ctx context.Context, cl *client.Client, id string) error {
	change := cl.Acknowledge
	if c.Undo {
		change = cl.Unacknowledge
	}
	if err := change(ctx, id); err != nil {
		return err
	}
	a, err := cl.Anomaly(ctx, id)
	if err != nil {
		return err
	}
	if ack := a.Acknowledged; ack != nil {
		fmt.Fprintf(output.Stdout, "%s acknowledged by %s at %s\n", id, output.Printable(ack.By), ack.Time.Time().Format(time.RFC3339))
	} else {
		fmt.Fprintf(output.Stdout, "%s is not acknowledged\n", id)
	}
	return nil
}
