package datacmd

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/flagvalue"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/listing"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

// QuarantineCmd is the command "sluice quarantine".
type QuarantineCmd struct {
	List   quarantineListCmd   `cmd:"" role:"viewer" help:"List messages that could not be parsed as telemetry, newest first."`
	Replay quarantineReplayCmd `cmd:"" role:"operator" help:"Republish a message, optionally with a corrected payload, or all that match the filters."`
	Drop   quarantineDropCmd   `cmd:"" role:"operator" help:"Permanently delete quarantined messages."`
}

type quarantineFilter struct {
	Device  string `help:"Filter by device."`
	Reason  string `placeholder:"TEXT" help:"Filter by a part of the reason."`
	Waiting bool   `help:"Only messages that wait for a permission, a mapping or memory."`
}

func (f *quarantineFilter) query() client.ListQuery {
	return client.ListQuery{Device: f.Device, Reason: f.Reason, Waiting: f.Waiting}
}

type quarantineListCmd struct {
	connect.APIFlags
	quarantineFilter
	Limit int  `default:"100" help:"Maximum number of results; 0 for all, the default in a pipe or file."`
	JSON  bool `name:"json" help:"Print JSON, one message per line, with the full payload."`
}

func (c *quarantineListCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		t := output.NewTable(output.Stdout, "ID", "RECEIVED", "DEVICE", "REASON", "PAYLOAD")
		return listing.PrintTable(t, c.JSON, c.Limit, cl.Quarantine(ctx, c.query()), func(q *v1.Quarantined) []string {
			return []string{q.ID, q.Received.String(), q.Device, q.Reason, output.Excerpt(q.Payload)}
		})
	})
}

type quarantineReplayCmd struct {
	connect.APIFlags
	quarantineFilter
	ID      string `arg:"" optional:"" help:"Message id, as shown by list."`
	All     bool   `help:"Replay all messages. Those that are still invalid are kept, and the exit code is 1."`
	Payload string `placeholder:"FILE" help:"File containing the corrected payload; - for standard input."`
}

func (c *quarantineReplayCmd) Run(ctx context.Context) error {
	many := c.All || c.quarantineFilter != quarantineFilter{}
	switch {
	case many == (c.ID != ""):
		return errors.New("specify either a message id, or any of --all, --device, --reason and --waiting")
	case many && c.Payload != "":
		return errors.New("--payload corrects one message: specify its id")
	case many:
		return c.With(func(cl *client.Client) error { return c.replayAll(ctx, cl) })
	}
	var payload []byte
	if c.Payload != "" {
		b, err := flagvalue.ReadAll(c.Payload)
		if err != nil {
			return err
		}
		if payload = b; len(b) == 0 {
			return errors.New("payload is empty: provide the corrected message, or omit --payload")
		}
	}
	return c.With(func(cl *client.Client) error {
		counts, err := cl.Replay(ctx, c.ID, payload)
		if err != nil && counts.Quarantined == 0 {
			return err
		}
		return replayed(output.Stdout, c.ID, &counts)
	})
}

func (c *quarantineReplayCmd) replayAll(ctx context.Context, cl *client.Client) error {
	result, err := cl.ReplayAll(ctx, c.query())
	if err != nil {
		return fmt.Errorf("replay stopped after %d messages: %w", result.Replayed, err)
	}
	fmt.Fprintf(output.Stdout, "%d replayed, %d still in quarantine\n", result.Replayed, result.Kept)
	if len(result.Errors) > 0 {
		first := result.Errors[0]
		return fmt.Errorf("%d messages stay in quarantine, such as %s: %s", result.Kept, first.ID, first.Reason)
	}
	return nil
}

// replayed is an error when the message stays in quarantine.
func replayed(w io.Writer, id string, c *v1.Counts) error {
	if c.Quarantined+c.Refused+c.Unknown > 0 {
		reason := "outcome unknown"
		if len(c.Errors) > 0 {
			reason = c.Errors[0].Reason
		}
		return fmt.Errorf("%s stays in quarantine: %s: correct it with --payload", id, reason)
	}
	_, err := fmt.Fprintf(w, "%s published: %d applied, %d duplicates\n", id, c.Applied, c.Duplicate)
	return err
}

type quarantineDropCmd struct {
	connect.APIFlags
	ID []string `arg:"" help:"Message ids, as shown by list."`
}

func (c *quarantineDropCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		for _, id := range c.ID {
			if err := cl.Drop(ctx, id); err != nil {
				return fmt.Errorf("drop %s: %w", id, err)
			}
			fmt.Fprintln(output.Stdout, id, "dropped")
		}
		return nil
	})
}
