package datacmd

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/flagvalue"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/listing"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

// QuarantineCmd is the command "sluice quarantine".
type QuarantineCmd struct {
	List   quarantineListCmd   `cmd:"" role:"viewer" help:"List messages that could not be parsed as telemetry, newest first."`
	Replay quarantineReplayCmd `cmd:"" role:"operator" help:"Republish a message, optionally with a corrected payload."`
	Drop   quarantineDropCmd   `cmd:"" role:"operator" help:"Permanently delete quarantined messages."`
}

type quarantineListCmd struct {
	connect.APIFlags
	Device string `help:"Filter by device."`
	Limit  int    `default:"100" help:"Maximum number of results; 0 for all."`
	JSON   bool   `name:"json" help:"Print JSON, one message per line, with the full payload."`
}

func (c *quarantineListCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		t := output.NewTable(output.Stdout, "ID", "RECEIVED", "DEVICE", "REASON", "PAYLOAD")
		return listing.PrintTable(t, c.JSON, c.Limit, cl.Quarantine(ctx, client.ListQuery{Device: c.Device}), func(q *api.Quarantined) []string {
			return []string{q.ID, q.Received.String(), q.Device, q.Reason, output.Excerpt(q.Payload)}
		})
	})
}

type quarantineReplayCmd struct {
	connect.APIFlags
	ID      string `arg:"" help:"Message id, as shown by list."`
	Payload string `placeholder:"FILE" help:"File containing the corrected payload; - for standard input."`
}

func (c *quarantineReplayCmd) Run(ctx context.Context) error {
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

// replayed is an error when the message stays in quarantine.
func replayed(w io.Writer, id string, c *api.Counts) error {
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
