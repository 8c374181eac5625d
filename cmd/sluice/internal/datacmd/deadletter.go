package datacmd

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/listing"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/internal/lib/obs"
)

// DeadletterCmd is the command "sluice deadletter".
type DeadletterCmd struct {
	List   deadletterListCmd   `cmd:"" role:"viewer" help:"List rows rejected by the database, newest first."`
	Show   deadletterShowCmd   `cmd:"" role:"viewer" help:"Print a rejected row and its original message as JSON."`
	Replay deadletterReplayCmd `cmd:"" role:"operator" help:"Retry storing rejected rows."`
	Drop   deadletterDropCmd   `cmd:"" role:"operator" help:"Permanently delete rejected rows."`
}

type deadletterListCmd struct {
	connect.APIFlags
	Device string `help:"Filter by device."`
	Limit  int    `default:"100" help:"Maximum number of results; 0 for all, the default in a pipe or file."`
	JSON   bool   `name:"json" help:"Print JSON, one complete row per line."`
}

func (c *deadletterListCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		t := output.NewTable(output.Stdout, "ID", "CREATED", "KIND", "DEVICE", "SQLSTATE", "REASON", "CONTENT")
		return listing.PrintTable(t, c.JSON, c.Limit, cl.DeadLetters(ctx, client.ListQuery{Device: c.Device}), func(l *v1.DeadLetter) []string {
			return []string{strconv.FormatInt(l.ID, 10), l.Created.String(), l.Kind, l.Device, l.SQLState, obs.OneLine(l.Reason), output.Excerpt(l.Content)}
		})
	})
}

type deadletterShowCmd struct {
	connect.APIFlags
	ID int64 `arg:"" help:"Row id, as shown by list."`
}

func (c *deadletterShowCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		l, err := cl.DeadLetter(ctx, c.ID)
		if err != nil {
			return err
		}
		return output.JSONLine(output.Stdout, l)
	})
}

type deadletterReplayCmd struct {
	connect.APIFlags
	ID     []int64 `arg:"" optional:"" help:"Row ids, as shown by list."`
	All    bool    `help:"Replay all rows. Rows that are rejected again are kept, and the exit code is 1."`
	Device string  `help:"With --all: replay only this device's rows."`
}

func (c *deadletterReplayCmd) Run(ctx context.Context) error {
	if c.All == (len(c.ID) > 0) {
		return errors.New("specify the rows to replay, or --all")
	}
	return c.With(func(cl *client.Client) error {
		if !c.All {
			for _, id := range c.ID {
				if err := cl.ReplayDeadLetter(ctx, id); err != nil {
					return fmt.Errorf("replay %d: %w", id, err)
				}
				fmt.Fprintln(output.Stdout, id, "stored")
			}
			return nil
		}
		stored, refused := 0, 0
		for l, err := range cl.DeadLetters(ctx, client.ListQuery{Device: c.Device}) {
			if err != nil {
				return err
			}
			if l.Kind == "lost" {
				continue // a record without a row
			}
			switch err := cl.ReplayDeadLetter(ctx, l.ID); {
			case err == nil:
				stored++
			case errors.Is(err, v1.ErrConflict):
				refused++
			default:
				return fmt.Errorf("replay %d: %w", l.ID, err)
			}
		}
		fmt.Fprintf(output.Stdout, "%d stored, %d still rejected\n", stored, refused)
		if refused > 0 {
			return fmt.Errorf("the database still rejects %d rows: see `sluice deadletter list` for the reasons", refused)
		}
		return nil
	})
}

type deadletterDropCmd struct {
	connect.APIFlags
	ID []int64 `arg:"" help:"Row ids, as shown by list."`
}

func (c *deadletterDropCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		for _, id := range c.ID {
			if err := cl.DropDeadLetter(ctx, id); err != nil {
				return fmt.Errorf("drop %d: %w", id, err)
			}
			fmt.Fprintln(output.Stdout, id, "dropped")
		}
		return nil
	})
}
