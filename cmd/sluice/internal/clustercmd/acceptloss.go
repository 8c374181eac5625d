package clustercmd

import (
	"context"
	"errors"
	"fmt"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/telemetry"
)

type shardsAcceptLossCmd struct {
	connect.APIFlags
	Shard *uint32 `arg:"" optional:"" help:"Shard named in the alarm. Without a shard or --all, list the losses."`
	All   bool    `help:"Accept the losses of all shards."`
}

func (c *shardsAcceptLossCmd) Run(ctx context.Context) error {
	if c.All && c.Shard != nil {
		return errors.New("specify either a shard or --all, not both")
	}
	return c.With(func(cl *client.Client) error {
		if c.Shard != nil {
			return acceptLoss(ctx, cl, telemetry.ShardID(*c.Shard))
		}
		return c.several(ctx, cl)
	})
}

func acceptLoss(ctx context.Context, cl *client.Client, id telemetry.ShardID) error {
	if err := cl.AcceptLoss(ctx, id); err != nil {
		return fmt.Errorf("accept the loss of shard %d: %w", id, err)
	}
	fmt.Fprintf(output.Stdout, "shard %d resumed; with a database, sluice deadletter list shows the lost range\n", id)
	return nil
}

// several says what all shards have lost, and accepts that with --all. One that fails does not
// keep the others waiting.
func (c *shardsAcceptLossCmd) several(ctx context.Context, cl *client.Client) error {
	st, err := cl.Status(ctx)
	if err != nil {
		return err
	}
	var lost []telemetry.ShardID
	for i := range st.Shards {
		if s := &st.Shards[i]; s.Lost != "" {
			lost = append(lost, s.ID)
			fmt.Fprintf(output.Stdout, "shard %d: %s\n", s.ID, s.Lost)
		}
	}
	switch {
	case len(lost) == 0:
		fmt.Fprintln(output.Stdout, "no shard has unrecoverable rows")
		return nil
	case !c.All:
		fmt.Fprintf(output.Stdout, "nothing accepted yet: specify one of these %d shards, or --all\n", len(lost))
		return nil
	}
	var errs []error
	for _, id := range lost {
		if err := acceptLoss(ctx, cl, id); errors.Is(err, v1.ErrNotFound) {
			fmt.Fprintf(output.Stdout, "shard %d has recovered its rows\n", id)
		} else {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
