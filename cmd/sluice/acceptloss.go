package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/telemetry"
)

type shardsAcceptLossCmd struct {
	apiFlag
	Shard *uint32 `arg:"" optional:"" help:"The shard that the alarm names; without it and --all, the losses are listed."`
	All   bool    `help:"Accept the losses of all shards."`
}

func (c *shardsAcceptLossCmd) Run(ctx context.Context) error {
	if c.All && c.Shard != nil {
		return errors.New("name one shard or --all, not both")
	}
	return c.with(func(cl *client.Client) error {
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
	fmt.Fprintf(stdout, "shard %d goes on; with a database, deadletter list keeps the range\n", id)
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
			fmt.Fprintf(stdout, "shard %d: %s\n", s.ID, s.Lost)
		}
	}
	switch {
	case len(lost) == 0:
		fmt.Fprintln(stdout, "no shard has lost rows that its log no longer has")
		return nil
	case !c.All:
		fmt.Fprintf(stdout, "nothing is accepted yet: name one of these %d shards, or --all\n", len(lost))
		return nil
	}
	var errs []error
	for _, id := range lost {
		if err := acceptLoss(ctx, cl, id); errors.Is(err, api.ErrNotFound) {
			fmt.Fprintf(stdout, "shard %d has its rows again\n", id)
		} else {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
