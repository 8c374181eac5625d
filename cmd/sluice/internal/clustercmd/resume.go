package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	holdstate "github.com/sluice-iot/sluice/internal/features/hold/state"
)

// heldShown is how many messages and shadows the table has.
const heldShown = 20

type clusterResumeCmd struct {
	connect.APIFlags
	Confirm bool `help:"Let the listed state act on devices and other systems. Otherwise only list it."`
	Discard bool `help:"With --confirm: drop the queued messages and the waiting actions of rules instead of delivering them."`
	JSON    bool `name:"json" help:"Print JSON, with up to 1,000 items of each kind."`
}

// Run implements kong.
func (c *clusterResumeCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		list, err := cl.Hold(ctx)
		if err != nil {
			return err
		}
		if c.JSON {
			err = output.JSON(output.Stdout, list)
		} else {
			err = printHold(&list)
		}
		switch {
		case err != nil || !list.Active:
			return err
		case !c.Confirm:
			return errors.New("nothing was resumed: cancel or delete the items that are no longer wanted, then add --confirm")
		}
		if _, err = cl.Resume(ctx, v1.ResumeRequest{Since: list.Since, Discard: c.Discard}); err == nil && !c.JSON {
			fmt.Fprintln(output.Stdout, "resumed")
		}
		return err
	})
}

func printHold(list *v1.Hold) error {
	if !list.Active {
		fmt.Fprintln(output.Stdout, "nothing is withheld from devices")
		return nil
	}
	fmt.Fprintf(output.Stdout, "withheld since the %s at %s:\n", list.Cause, list.Since)
	t := output.NewTable(output.Stdout, "KIND", "NAME", "DEVICE", ">WAITING")
	shown := map[string]int{}
	omitted := false
	for _, item := range list.Items {
		shown[item.Kind]++
		numerous := item.Kind == holdstate.KindMessage || item.Kind == holdstate.KindRetained || item.Kind == holdstate.KindShadow
		if numerous && shown[item.Kind] > heldShown {
			omitted = true
			continue
		}
		t.Row(item.Kind, output.Printable(cmp.Or(item.Name, "(classic)")), output.Printable(cmp.Or(item.Device, "-")), output.Count(item.Count))
	}
	if err := t.Flush(); err != nil {
		return err
	}
	if omitted {
		fmt.Fprintf(output.Stdout, "in total: %d queued messages, %d retained messages and %d shadows; --json lists more\n",
			list.Totals[holdstate.KindMessage], list.Totals[holdstate.KindRetained], list.Totals[holdstate.KindShadow])
	}
	fmt.Fprintf(output.Stdout, "the %s may have undone %s\n", list.Cause, holdstate.Undone)
	return nil
}
