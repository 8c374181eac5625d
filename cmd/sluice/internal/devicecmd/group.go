package devicecmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/listing"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/progress"
	"github.com/sluice-iot/sluice/telemetry"
)

// GroupCmd is the command "sluice group".
type GroupCmd struct {
	List   groupListCmd   `cmd:"" role:"viewer" help:"List groups with device counts by state."`
	Show   groupShowCmd   `cmd:"" role:"viewer" help:"List the members of a group with their health."`
	Add    groupAddCmd    `cmd:"" role:"operator" help:"Add devices to a group, keeping their other memberships."`
	Remove groupRemoveCmd `cmd:"" role:"operator" help:"Remove devices from a group. A group exists as long as it has members."`

	GrantHistory  groupGrantHistoryCmd  `cmd:"" role:"admin" help:"Let the tokens of a group read the data that members had before they joined it."`
	RevokeHistory groupRevokeHistoryCmd `cmd:"" role:"admin" help:"End the access of the tokens of a group to the periods of devices that have left it."`
}

// Help is shown with --help.
func (GroupCmd) Help() string {
	return `Group membership is stored in the attribute fleet.group, which only operators can set. Policies,
jobs, commands and --where all use it.

  sluice group add lamps lamp-1 lamp-2
  sluice group add north --where 'fleet.site in ("oslo", "kiruna")' --confirm
  sluice device list --where 'group = "lamps" and group != "north"'`
}

type groupListCmd struct {
	connect.APIFlags
	JSON bool `name:"json" help:"Print JSON."`
}

// Run implements kong.
func (c *groupListCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		list, err := cl.Groups(ctx)
		if err != nil {
			return err
		}
		if c.JSON {
			return output.JSON(output.Stdout, list)
		}
		t := output.NewTable(output.Stdout, "GROUP", ">MADE", ">ACTIVE", ">SUSPENDED", ">RETIRED")
		for _, g := range append(list.Groups, v1.Group{Name: "(all devices)", StateCounts: list.All}) {
			t.Row(output.Printable(g.Name), strconv.Itoa(g.Made), strconv.Itoa(g.Active), strconv.Itoa(g.Suspended), strconv.Itoa(g.Retired))
		}
		return t.Flush()
	})
}

// inGroup is the expression that selects the members of a group.
func inGroup(name string) string {
	return `group = "` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(name) + `"`
}

type groupShowCmd struct {
	connect.APIFlags
	Name  string `arg:"" help:"Name of the group."`
	Limit int    `default:"1000" help:"Maximum number of devices; 0 for all, the default in a pipe or file."`
	JSON  bool   `name:"json" help:"Print JSON, one device per line."`
}

// Run implements kong.
func (c *groupShowCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		return listing.PrintTable(healthTable(output.Stdout), c.JSON, c.Limit, func(yield func(v1.DeviceHealth, error) bool) {
			none := true
			for d, err := range cl.FleetHealth(ctx, inGroup(c.Name)) {
				if none = false; !yield(d, err) {
					return
				}
			}
			if none {
				yield(v1.DeviceHealth{}, fmt.Errorf("group %q has no members: see sluice group list", c.Name))
			}
		}, healthRow)
	})
}

// someDevices are those that a command changes.
type someDevices struct {
	IDs     []string `arg:"" name:"id" optional:"" help:"Device ids."`
	Where   string   `placeholder:"EXPRESSION" help:"Select the devices currently matching this filter, as in sluice device list; requires --confirm."`
	Confirm bool     `help:"Apply the change. Otherwise --where only lists the affected devices."`
}

// change has them changed, and says that they are what done says.
func (s *someDevices) change(ctx context.Context, cl *client.Client, done string, do func([]string) (v1.FleetChange, error)) error {
	if (len(s.IDs) > 0) == (s.Where != "") {
		return errors.New("specify device ids, or select devices with --where")
	}
	ids := s.IDs
	if s.Where != "" {
		for d, err := range progress.Counted(false, "selecting devices", cl.FleetHealth(ctx, s.Where)) {
			if err != nil {
				return err
			}
			ids = append(ids, d.ID)
		}
		if len(ids) == 0 {
			fmt.Fprintln(output.Stdout, "no devices match")
			return nil
		}
		if !s.Confirm {
			fmt.Fprintf(output.Stdout, "%s would be %s: %s\nadd --confirm to proceed\n", output.DevicesInWords(len(ids)), done, firstNames(ids))
			return nil
		}
	}
	sum, err := inBatches(ids, do)
	if errors.Is(err, v1.ErrInvalid) && len(ids) == 1 {
		return err
	} else if err != nil {
		return fmt.Errorf("%w (at least %d of %d devices are done; it is safe to retry)", err, sum.Changed+sum.Unchanged, len(ids))
	}
	fmt.Fprintf(output.Stdout, "%s: %s", done, output.DevicesInWords(sum.Changed))
	if sum.Unchanged > 0 {
		fmt.Fprintf(output.Stdout, ", %d unchanged", sum.Unchanged)
	}
	if fmt.Fprintln(output.Stdout); len(sum.Made) > 0 {
		fmt.Fprintf(output.Stdout, "newly created: %s\n", firstNames(sum.Made))
	}
	if len(sum.Unknown) > 0 {
		return fmt.Errorf("%s not found: %s", output.DevicesInWords(len(sum.Unknown)), firstNames(sum.Unknown))
	}
	return nil
}

func inBatches(ids []string, do func([]string) (v1.FleetChange, error)) (sum v1.FleetChange, err error) {
	p := progress.Start(false, "updating devices")
	defer p.Stop()
	ids = slices.Compact(slices.Sorted(slices.Values(ids)))
	done := 0
	for some := range slices.Chunk(ids, v1.DevicesMax) {
		p.Set(int64(done), int64(len(ids)), output.Count(done)+" of "+output.Count(len(ids)))
		one, err := do(some)
		sum.Changed, sum.Unchanged = sum.Changed+one.Changed, sum.Unchanged+one.Unchanged
		sum.Made, sum.Unknown = append(sum.Made, one.Made...), append(sum.Unknown, one.Unknown...)
		if done += len(some); err != nil {
			return sum, err
		}
	}
	return sum, nil
}

func firstNames(ids []string) string {
	if len(ids) > output.NamedMax {
		return strings.Join(ids[:output.NamedMax], ", ") + ", ..."
	}
	return strings.Join(ids, ", ")
}

type groupAddCmd struct {
	connect.APIFlags
	Name string `arg:"" help:"Name of the group."`
	someDevices
}

// Run implements kong.
func (c *groupAddCmd) Run(ctx context.Context) error {
	if err := telemetry.CheckGroup(c.Name); err != nil {
		return err
	}
	return c.With(func(cl *client.Client) error {
		return c.change(ctx, cl, "added to "+output.Printable(c.Name), func(ids []string) (v1.FleetChange, error) { return cl.AddToGroup(ctx, c.Name, ids...) })
	})
}

type groupGrantHistoryCmd struct {
	connect.APIFlags
	Name string `arg:"" help:"Name of the group."`
	someDevices
}

// Run implements kong.
func (c *groupGrantHistoryCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		grant := func(ids []string) (v1.FleetChange, error) { return cl.GrantHistory(ctx, c.Name, ids...) }
		return c.change(ctx, cl, "with history for "+output.Printable(c.Name), grant)
	})
}

type groupRevokeHistoryCmd struct {
	connect.APIFlags
	Name string `arg:"" help:"Name of the group."`
	someDevices
}

// Run implements kong.
func (c *groupRevokeHistoryCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		revoke := func(ids []string) (v1.FleetChange, error) { return cl.RevokeHistory(ctx, c.Name, ids...) }
		return c.change(ctx, cl, "without history for "+output.Printable(c.Name), revoke)
	})
}

type groupRemoveCmd struct {
	connect.APIFlags
	Name string `arg:"" help:"Name of the group."`
	someDevices
	All bool `help:"Remove all members; requires --confirm."`
}

// Run implements kong.
func (c *groupRemoveCmd) Run(ctx context.Context) error {
	if c.All {
		if c.Where != "" || len(c.IDs) > 0 {
			return errors.New("--all cannot be combined with device ids or --where")
		}
		c.Where = inGroup(c.Name)
	}
	return c.With(func(cl *client.Client) error {
		return c.change(ctx, cl, "removed from "+output.Printable(c.Name), func(ids []string) (v1.FleetChange, error) { return cl.RemoveFromGroup(ctx, c.Name, ids...) })
	})
}
