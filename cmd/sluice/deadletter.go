package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/internal/obs"
)

type deadletterCmd struct {
	List   deadletterListCmd   `cmd:"" role:"viewer" help:"List rows that the database refused, newest first."`
	Show   deadletterShowCmd   `cmd:"" role:"viewer" help:"Print one of them as JSON, with the message that it was published in."`
	Replay deadletterReplayCmd `cmd:"" role:"operator" help:"Store refused rows after all, once the database takes them."`
	Drop   deadletterDropCmd   `cmd:"" role:"operator" help:"Remove refused rows for good."`
}

type deadletterListCmd struct {
	apiFlag
	Device string `help:"Only of this device."`
	Limit  int    `default:"100" help:"At most; 0: all."`
	JSON   bool   `name:"json" help:"Print JSON, one row a line, with all of its content."`
}

func (c *deadletterListCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		t := newTable(stdout, "ID", "CREATED", "KIND", "DEVICE", "SQLSTATE", "REASON", "CONTENT")
		return printTable(t, c.JSON, c.Limit, cl.DeadLetters(ctx, client.ListQuery{Device: c.Device}), func(l *api.DeadLetter) []string {
			return []string{strconv.FormatInt(l.ID, 10), l.Created.String(), l.Kind, l.Device, l.SQLState, obs.OneLine(l.Reason), excerpt(l.Content)}
		})
	})
}

type deadletterShowCmd struct {
	apiFlag
	ID int64 `arg:"" help:"Id of the row, see list."`
}

func (c *deadletterShowCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		l, err := cl.DeadLetter(ctx, c.ID)
		if err != nil {
			return err
		}
		return printLine(stdout, l)
	})
}

type deadletterReplayCmd struct {
	apiFlag
	ID     []int64 `arg:"" optional:"" help:"Ids of the rows, see list."`
	All    bool    `help:"All of them; those that the database refuses still stay, and the exit code is 1."`
	Device string  `help:"With --all: only of this device."`
}

func (c *deadletterReplayCmd) Run(ctx context.Context) error {
	if c.All == (len(c.ID) > 0) {
		return errors.New("name the rows to replay, or give --all")
	}
	return c.with(func(cl *client.Client) error {
		if !c.All {
			for _, id := range c.ID {
				if err := cl.ReplayDeadLetter(ctx, id); err != nil {
					return fmt.Errorf("replay %d: %w", id, err)
				}
				fmt.Fprintln(stdout, id, "stored")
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
			case errors.Is(err, api.ErrConflict):
				refused++
			default:
				return fmt.Errorf("replay %d: %w", l.ID, err)
			}
		}
		fmt.Fprintf(stdout, "%d stored, %d refused still\n", stored, refused)
		if refused > 0 {
			return fmt.Errorf("the database refuses %d rows still: `sluice deadletter list` has the reasons", refused)
		}
		return nil
	})
}

type deadletterDropCmd struct {
	apiFlag
	ID []int64 `arg:"" help:"Ids of the rows, see list."`
}

func (c *deadletterDropCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		for _, id := range c.ID {
			if err := cl.DropDeadLetter(ctx, id); err != nil {
				return fmt.Errorf("drop %d: %w", id, err)
			}
			fmt.Fprintln(stdout, id, "dropped")
		}
		return nil
	})
}
