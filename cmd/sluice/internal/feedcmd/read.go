package feedcmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	pageRecords   = 10_000
	pageWait      = 30 * time.Second
	retryInterval = time.Second
	commitTimeout = 10 * time.Second // after an interrupt
)

type readCmd struct {
	connect.APIFlags
	Name   string              `arg:"" help:"Consumer name."`
	Commit bool                `help:"Commit the records once they are printed, so that the next read continues after them. Needs the operator role."`
	Follow bool                `help:"Wait for new records, and retry while the cluster is unavailable."`
	Limit  int                 `help:"Stop after this many records; 0 for no limit."`
	Shards []telemetry.ShardID `help:"Read only these shards, to share a consumer between processes."`
}

func (c *readCmd) Run(ctx context.Context) error {
	if c.Limit < 0 {
		return errors.New("--limit must not be negative: use 0 for all records")
	}
	q, printed := client.FeedQuery{Shards: c.Shards}, 0
	for failing := false; ; {
		before := q.Cursor
		flags, temporary := c.APIFlags, false // With narrows the addresses to one that is reachable now
		err := flags.With(func(cl *client.Client) error {
			err := c.print(ctx, cl, &q, &printed)
			temporary = isTemporary(err)
			return err
		})
		switch {
		case c.Follow && ctx.Err() != nil:
			return nil
		case !c.Follow || !temporary || q.Cursor == "":
			return err
		case !failing || q.Cursor != before:
			fmt.Fprintf(output.Stderr, "retrying: %v\n", err)
		}
		failing = true
		_ = retry.Sleep(ctx, retryInterval) // the next attempt notices an interrupt
	}
}

// outputError is an error of standard output.
type outputError struct{ error }

func (e outputError) Unwrap() error { return e.error }

// isTemporary reports whether a node could not be reached, or has asked for a retry.
func isTemporary(err error) bool {
	if errors.As(err, new(*client.Error)) {
		return errors.Is(err, v1.ErrUnavailable)
	}
	return err != nil && !errors.As(err, new(outputError))
}

// print prints pages from the cursor of q on, which it advances.
func (c *readCmd) print(ctx context.Context, cl *client.Client, q *client.FeedQuery, printed *int) error {
	if err := c.commit(ctx, cl, q.Cursor); err != nil { // the previous attempt may have failed here
		return err
	}
	for c.Limit == 0 || *printed < c.Limit {
		q.Limit = min(pageRecords, cmp.Or(max(0, c.Limit-*printed), pageRecords))
		lines, page, err := cl.ReadFeedLines(ctx, c.Name, *q)
		if err != nil {
			return err
		}
		if err := printLines(lines); err != nil {
			return outputError{err}
		}
		moved := page.Cursor != q.Cursor
		q.Cursor, *printed = page.Cursor, *printed+bytes.Count(lines, []byte{'\n'})
		if moved {
			if err := c.commit(ctx, cl, q.Cursor); err != nil {
				return err
			}
		}
		if !c.Follow && !page.More {
			return nil
		}
		if q.Wait = pageWait; !c.Follow {
			q.Wait = time.Second // the remaining entries may have no records
		}
	}
	return nil
}

// commit also completes after an interrupt, so that printed records are not delivered again.
func (c *readCmd) commit(ctx context.Context, cl *client.Client, cursor string) error {
	if !c.Commit || cursor == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commitTimeout)
	defer cancel()
	return cl.CommitFeed(ctx, c.Name, cursor)
}

func printLines(lines []byte) error {
	if _, err := output.OutputFor("json").Write(lines); err != nil {
		return fmt.Errorf("write output: %w", err)
	}
	return nil
}
