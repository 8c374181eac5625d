package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/client"
)

type shardsResizeCmd struct {
	apiFlag
	Shards *int `arg:"" optional:"" help:"The number of shards from now on: 16 to 24 for each node. Without it, a change that is under way is followed."`
	DryRun bool `xor:"what" help:"Say what would move, or why it would be refused, and change nothing."`
	Cancel bool `xor:"what" help:"Give up the change that is under way."`
	Detach bool `help:"Do not wait for the end: the cluster goes on by itself."`
	JSON   bool `name:"json" help:"Print JSON."`
}

func (c *shardsResizeCmd) Run(ctx context.Context) error {
	switch {
	case c.DryRun && c.Shards == nil:
		return errors.New("--dry-run needs a number of shards")
	case c.Cancel && c.Shards != nil:
		return errors.New("--cancel takes no number of shards")
	case c.Shards != nil && *c.Shards < 1:
		return fmt.Errorf("%d shards: use 1 or more, 16 to 24 for each node", *c.Shards)
	}
	return c.with(func(cl *client.Client) (err error) {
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
		err = printJSON(stdout, s)
	} else {
		printResizePlan(stdout, &s)
	}
	if err == nil && s.Plan.Refusal != "" {
		return fmt.Errorf("it would be refused: %s", s.Plan.Refusal)
	}
	return err
}

func printResizePlan(w io.Writer, s *api.Sharding) {
	p := s.Plan
	fmt.Fprintf(w, "%d shards would become %d\n", s.Shards, p.To)
	fmt.Fprintf(w, "  moving    %s of %s devices, %s of %s sessions, %s of %s retained messages; no rows\n",
		count(p.Moving.Devices), count(p.All.Devices), count(p.Moving.Sessions), count(p.All.Sessions), count(p.Moving.Retained), count(p.All.Retained))
	fmt.Fprintf(w, "  largest   %s devices in a shard, now %s\n", count(p.LargestAfter), count(p.LargestNow))
	fmt.Fprintf(w, "  groups    %d, %d of them new; up to %d replicas on a node\n", s.Groups+p.Added, p.Added, p.ReplicasPerNode)
	if idle := s.Groups - p.To; idle > 0 {
		fmt.Fprintf(w, "  merged    %d shards would have no devices, and keep the rows that they have\n", idle)
	}
}

const (
	resizeLook = 100 * time.Millisecond
	// resizeSilence is how long the node that is asked may be away, as for a restart.
	resizeSilence = time.Minute
)

// follow waits for the end of the change that is under way.
func (c *shardsResizeCmd) follow(ctx context.Context, cl *client.Client) error {
	p := startProgress(c.JSON, "resizing")
	defer p.stop()
	want, failures := c.Shards, 0
	for heard := time.Now(); ; {
		s, err := cl.Sharding(ctx, 0)
		switch z := s.Resize; {
		case err != nil && want == nil:
			return err
		case err != nil && (ctx.Err() != nil || time.Since(heard) > resizeSilence):
			return fmt.Errorf("the cluster goes on by itself, and `sluice shards resize` follows it again: %w", err)
		case err != nil:
		case z == nil || c.Detach:
			p.stop()
			return c.report(&s, want)
		default:
			if heard = time.Now(); want == nil && !c.Cancel {
				want = &z.To
			}
			if z.Failures > failures && !c.JSON {
				p.printf("attempt %d is undone, and publishes go on: %s\n", z.Failures, z.Failure)
			}
			failures = z.Failures
			p.step(fmt.Sprintf("%d shards to %d: %s", z.From, z.To, z.Phase))
			p.set(int64(z.Done), int64(z.Total), resizeNote(z))
		}
		select {
		case <-ctx.Done():
		case <-time.After(resizeLook):
		}
	}
}

// resizeWhenSettled makes a change in a cluster that has just begun, and waits for its end.
func resizeWhenSettled(ctx context.Context, cl *client.Client, shards int) error {
	err := cl.Resize(ctx, shards)
	for end := time.Now().Add(resizeSilence); errors.Is(err, api.ErrConflict) && time.Now().Before(end); err = cl.Resize(ctx, shards) {
		time.Sleep(resizeLook)
	}
	for ; err == nil; time.Sleep(resizeLook) {
		var s api.Sharding
		if s, err = cl.Sharding(ctx, 0); err == nil && s.Resize == nil {
			return missed(&s, shards)
		}
	}
	return err
}

// missed says why a change that has ended has not led to so many shards.
func missed(s *api.Sharding, want int) error {
	switch {
	case s.Shards == want:
		return nil
	case s.Failed != "":
		return fmt.Errorf("the cluster stays at %d shards, and has lost nothing: %s", s.Shards, s.Failed)
	}
	return fmt.Errorf("the cluster has %d shards: somebody has canceled the change, or made another one", s.Shards)
}

func resizeNote(z *api.Resize) string {
	switch {
	case z.Waiting != "":
		return "waiting: " + z.Waiting
	case z.Bytes > 0:
		return size(z.Bytes) + " copied"
	}
	return ""
}

func (c *shardsResizeCmd) report(s *api.Sharding, want *int) error {
	if s.Resize == nil && want != nil && s.Shards != *want {
		return missed(s, *want)
	}
	if c.JSON {
		return printJSON(stdout, s)
	}
	if z := s.Resize; z != nil {
		fmt.Fprintf(stdout, "%d shards to %d: %s; `sluice shards resize` waits for the end\n", z.From, z.To, z.Phase)
		return nil
	}
	fmt.Fprintf(stdout, "shards: %d", s.Shards)
	if idle := s.Groups - s.Shards; idle > 0 {
		fmt.Fprintf(stdout, ", and %d without devices that keep their rows", idle)
	}
	if s.PauseMillis > 0 {
		fmt.Fprintf(stdout, "; at the last change publishes waited for %v", time.Duration(s.PauseMillis)*time.Millisecond)
	}
	if fmt.Fprintln(stdout); s.Failed != "" {
		fmt.Fprintf(stdout, "the last change was given up: %s\n", s.Failed)
	}
	return nil
}

// shardRemark is what the list of shards says about one.
func shardRemark(s *api.Shard) string {
	if problem := shardProblem(s); problem != "" || !s.WithoutDevices {
		return problem
	}
	return "no devices"
}
