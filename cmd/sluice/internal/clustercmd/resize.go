package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/progress"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

type shardsResizeCmd struct {
	connect.APIFlags
	Shards *int `arg:"" optional:"" help:"New number of shards, about 16 to 24 per node. Omit to follow a resize in progress."`
	DryRun bool `xor:"what" help:"Only show what would move, or why the resize would be rejected."`
	Cancel bool `xor:"what" help:"Cancel the resize in progress."`
	Detach bool `help:"Return immediately; the resize continues in the background."`
	JSON   bool `name:"json" help:"Print JSON."`
}

func (c *shardsResizeCmd) Run(ctx context.Context) error {
	switch {
	case c.DryRun && c.Shards == nil:
		return errors.New("--dry-run needs a number of shards")
	case c.Cancel && c.Shards != nil:
		return errors.New("--cancel does not take a number of shards")
	case c.Shards != nil && *c.Shards < 1:
		return fmt.Errorf("invalid shard count %d: use 1 or more, about 16 to 24 per node", *c.Shards)
	}
	return c.With(func(cl *client.Client) (err error) {
		switch {
		case c.DryRun:
			return c.plan(ctx, cl)
		case c.Cancel:
			err = cl.CancelResize(ctx)
		case c.Shards != nil:
			err = cl.Resize(ctx, *c.Shards)
		}
		if err != nil {
			return err
		}
		return c.follow(ctx, cl)
	})
}

func (c *shardsResizeCmd) plan(ctx context.Context, cl *client.Client) error {
	s, err := cl.Sharding(ctx, *c.Shards)
	if err != nil {
		return err
	}
	if c.JSON {
		err = output.JSON(output.Stdout, s)
	} else {
		printResizePlan(output.Stdout, &s)
	}
	if err == nil && s.Plan.Refusal != "" {
		return fmt.Errorf("the resize would be rejected: %s", s.Plan.Refusal)
	}
	return err
}

func printResizePlan(w io.Writer, s *v1.Sharding) {
	p := s.Plan
	fmt.Fprintf(w, "%d shards would become %d\n", s.Shards, p.To)
	fmt.Fprintf(w, "  moving    %s of %s devices, %s of %s sessions, %s of %s retained messages; no rows\n",
		output.Count(p.Moving.Devices), output.Count(p.All.Devices), output.Count(p.Moving.Sessions), output.Count(p.All.Sessions), output.Count(p.Moving.Retained), output.Count(p.All.Retained))
	fmt.Fprintf(w, "  largest   %s devices in a shard, now %s\n", output.Count(p.LargestAfter), output.Count(p.LargestNow))
	fmt.Fprintf(w, "  groups    %d, %d of them new; up to %d replicas on a node\n", s.Groups+p.Added, p.Added, p.ReplicasPerNode)
	if idle := s.Groups - p.To; idle > 0 {
		fmt.Fprintf(w, "  merged    %d shards would have no devices but keep their existing rows\n", idle)
	}
}

const (
	resizeLook = 100 * time.Millisecond
	// resizeSilence is how long the node that is asked may be away, as for a restart.
	resizeSilence = time.Minute
)

// follow waits for the end of the change that is under way.
func (c *shardsResizeCmd) follow(ctx context.Context, cl *client.Client) error {
	p := progress.Start(c.JSON, "resizing")
	defer p.Stop()
	want, failures := c.Shards, 0
	for heard := time.Now(); ; {
		s, err := cl.Sharding(ctx, 0)
		switch z := s.Resize; {
		case err != nil && want == nil:
			return err
		case err != nil && (ctx.Err() != nil || time.Since(heard) > resizeSilence):
			return fmt.Errorf("the resize continues in the background; follow it with `sluice shards resize`: %w", err)
		case err != nil:
		case z == nil || c.Detach:
			p.Stop()
			return c.report(&s, want)
		default:
			if heard = time.Now(); want == nil && !c.Cancel {
				want = &z.To
			}
			if z.Failures > failures && !c.JSON {
				p.Printf("attempt %d was rolled back, and publishing continues: %s\n", z.Failures, z.Failure)
			}
			failures = z.Failures
			p.Step(fmt.Sprintf("%d shards to %d: %s", z.From, z.To, z.Phase))
			p.Set(int64(z.Done), int64(z.Total), resizeNote(z))
		}
		retry.Wait(ctx, resizeLook)
	}
}

// ResizeWhenSettled makes a change in a cluster that has just begun, and waits for its end.
func ResizeWhenSettled(ctx context.Context, cl *client.Client, shards int) error {
	err := cl.Resize(ctx, shards)
	for end := time.Now().Add(resizeSilence); errors.Is(err, v1.ErrConflict) && time.Now().Before(end); err = cl.Resize(ctx, shards) {
		retry.Wait(ctx, resizeLook)
	}
	for ; err == nil; retry.Wait(ctx, resizeLook) {
		var s v1.Sharding
		if s, err = cl.Sharding(ctx, 0); err == nil && s.Resize == nil {
			return missed(&s, shards)
		}
	}
	return err
}

// missed says why a change that has ended has not led to so many shards.
func missed(s *v1.Sharding, want int) error {
	switch {
	case s.Shards == want:
		return nil
	case s.Failed != "":
		return fmt.Errorf("the cluster stays at %d shards, with no data lost: %s", s.Shards, s.Failed)
	}
	return fmt.Errorf("the cluster has %d shards: the resize was canceled or replaced by another", s.Shards)
}

func resizeNote(z *v1.Resize) string {
	switch {
	case z.Waiting != "":
		return "waiting: " + z.Waiting
	case z.Bytes > 0:
		return output.Size(z.Bytes) + " copied"
	}
	return ""
}

func (c *shardsResizeCmd) report(s *v1.Sharding, want *int) error {
	if s.Resize == nil && want != nil && s.Shards != *want {
		return missed(s, *want)
	}
	if c.JSON {
		return output.JSON(output.Stdout, s)
	}
	if z := s.Resize; z != nil {
		fmt.Fprintf(output.Stdout, "%d shards to %d: %s; run `sluice shards resize` to wait for completion\n", z.From, z.To, z.Phase)
		return nil
	}
	fmt.Fprintf(output.Stdout, "shards: %d", s.Shards)
	if idle := s.Groups - s.Shards; idle > 0 {
		fmt.Fprintf(output.Stdout, ", and %d without devices that keep their rows", idle)
	}
	if s.PauseMillis > 0 {
		fmt.Fprintf(output.Stdout, "; the last resize delayed publishes by %v", time.Duration(s.PauseMillis)*time.Millisecond)
	}
	if fmt.Fprintln(output.Stdout); s.Failed != "" {
		fmt.Fprintf(output.Stdout, "the last resize was aborted: %s\n", s.Failed)
	}
	return nil
}

// shardRemark is what the list of shards says about one.
func shardRemark(s *v1.Shard) string {
	if problem := shardProblem(s); problem != "" || !s.WithoutDevices {
		return problem
	}
	return "no devices"
}
