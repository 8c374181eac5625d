package notifycmd

import (
	"context"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/flagvalue"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

type silenceCmd struct {
	Add    silenceAddCmd    `cmd:"" role:"operator" help:"Add a silence. Alerts that are still open when it ends are sent then."`
	List   silenceListCmd   `cmd:"" role:"viewer" help:"List active and scheduled silences."`
	Delete silenceRemoveCmd `cmd:"" role:"operator" help:"End a silence now."`
}

type silenceAddCmd struct {
	connect.APIFlags
	MatchFlags
	For     string `xor:"end" required:"" placeholder:"DURATION" help:"Length of the silence, such as 2h or 7d."`
	Until   string `xor:"end" required:"" placeholder:"TIME" help:"End of the silence: RFC 3339, or a date in UTC."`
	From    string `placeholder:"TIME" help:"Start of the silence: RFC 3339, or a date in UTC; default: now."`
	Comment string `help:"Reason for the silence."`
}

// Help implements kong.
func (silenceAddCmd) Help() string {
	return `  sluice notify silence add --group freezers --rule too-warm --for 2h --comment defrosting`
}

func futureTime(flag, text string) (*v1.Time, error) {
	if text == "" {
		return nil, nil
	}
	t, err := flagvalue.ParseFutureTime(text, time.Now(), time.UTC)
	if err != nil {
		return nil, fmt.Errorf("--%s: %w", flag, err)
	}
	return new(v1.Time(t.UnixMicro())), nil
}

// Run implements kong.
func (c *silenceAddCmd) Run(ctx context.Context) (err error) {
	req := v1.SilenceRequest{Duration: c.For, Comment: c.Comment}
	if req.Match, err = c.matcher(); err != nil {
		return err
	}
	if req.Starts, err = futureTime("from", c.From); err != nil {
		return err
	}
	if req.Ends, err = futureTime("until", c.Until); err != nil {
		return err
	}
	return c.With(func(cl *client.Client) error {
		s, err := cl.CreateSilence(ctx, req)
		if err != nil {
			return err
		}
		fmt.Fprintf(output.Stdout, "silence %s covers %s from %s to %s\n", s.ID, output.Printable(s.Match.String()), brief(s.Starts), brief(s.Ends))
		return nil
	})
}

type silenceListCmd struct {
	connect.APIFlags
	JSON bool `name:"json" help:"Print JSON."`
}

// Run implements kong.
func (c *silenceListCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		list, err := cl.Silences(ctx)
		if err != nil {
			return err
		}
		if c.JSON {
			return output.JSON(output.Stdout, v1.SilenceList{Silences: list})
		}
		t := output.NewTable(output.Stdout, "SILENCE", "STARTS", "ENDS", "MATCH", "CREATED BY", "COMMENT")
		for _, s := range list {
			t.Row(s.ID, brief(s.Starts), brief(s.Ends), output.Printable(s.Match.String()), output.Printable(s.CreatedBy), output.Printable(s.Comment))
		}
		return t.Flush()
	})
}

type silenceRemoveCmd struct {
	connect.APIFlags
	ID string `arg:"" help:"Id of the silence."`
}

// Run implements kong.
func (c *silenceRemoveCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		if err := cl.RemoveSilence(ctx, c.ID); err != nil {
			return err
		}
		fmt.Fprintf(output.Stdout, "silence %s ended\n", c.ID)
		return nil
	})
}
