package main

import (
	"context"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/api/client"
)

type probeCmd struct {
	apiFlag
	What string        `arg:"" enum:"live,started,serving,ready" help:"live, started, serving or ready."`
	Wait time.Duration `placeholder:"TIME" help:"Ask again and again for so long; default: once."`
}

// Help is shown with --help.
func (probeCmd) Help() string {
	return `  live     the process answers (/healthz)
  started  it has caught up since its start: the next node may be stopped (/startupz)
  serving  it is a good place for clients (/readyz?scope=node)
  ready    it takes publishes, and every shard has a leader (/readyz)`
}

// Run implements kong.
func (c *probeCmd) Run(ctx context.Context) error {
	probe := map[string]func(*client.Client, context.Context) error{
		"live": (*client.Client).Health, "started": (*client.Client).Started, "serving": (*client.Client).Serving, "ready": (*client.Client).Ready,
	}[c.What]
	if err := c.await(ctx, c.Wait, func(ctx context.Context, cl *client.Client) error { return probe(cl, ctx) }); err != nil {
		return err
	}
	fmt.Fprintln(stdout, c.What)
	return nil
}

const (
	awaitEvery = 500 * time.Millisecond
	// attemptMax bounds one attempt: a node that stands still accepts connections, and says nothing.
	attemptMax = 30 * time.Second
)

// final is an error that waiting does not cure.
type final struct{ error }

// await tries until f succeeds or the time is over, with the first node that answers each time, and tells on
// stderr what it waits for.
func (a *apiFlag) await(ctx context.Context, within time.Duration, f func(context.Context, *client.Client) error) error {
	said := ""
	for end := time.Now().Add(within); ; {
		node, over := *a, false
		attempt, cancel := context.WithTimeout(ctx, attemptMax)
		asked := false
		err := node.with(func(cl *client.Client) error {
			asked = true
			err := f(attempt, cl)
			if f, ok := err.(final); ok { //nolint:errorlint // never wrapped
				err, over = f.error, true
			}
			return err
		})
		cancel()
		if err == nil || over || !asked || time.Now().After(end) {
			return err
		}
		if err.Error() != said {
			said = err.Error()
			fmt.Fprintln(stderr, "waiting:", said)
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(awaitEvery):
		}
	}
}
