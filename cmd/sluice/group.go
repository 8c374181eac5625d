package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/telemetry"
)

type groupCmd struct {
	List   groupListCmd   `cmd:"" role:"viewer" help:"List the groups, and count devices by their states."`
	Show   groupShowCmd   `cmd:"" role:"viewer" help:"List the members of a group with their health."`
	Add    groupAddCmd    `cmd:"" role:"operator" help:"Put devices into a group, beside those that they are in."`
	Remove groupRemoveCmd `cmd:"" role:"operator" help:"Take devices out of a group; it exists while it has members."`
}

// Help is shown with --help.
func (groupCmd) Help() string {
	return `A group is an item of the attribute fleet.group, which only operators set. Policies, jobs,
commands and --where all read that.

  sluice group add lamps lamp-1 lamp-2
  sluice group add north --where 'fleet.site in ("oslo", "kiruna")' --confirm
  sluice device list --where 'group = "lamps" and group != "north"'`
}

type groupListCmd struct {
	apiFlag
	JSON bool `name:"json" help:"Print JSON."`
}

// Run implements kong.
func (c *groupListCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		list, err := cl.Groups(ctx)
		if err != nil {
			return err
		}
		if c.JSON {
			return printJSON(stdout, list)
		}
		t := newTable(stdout, "GROUP", ">MADE", ">ACTIVE", ">SUSPENDED", ">RETIRED")
		for _, g := range append(list.Groups, api.Group{Name: "(all devices)", StateCounts: list.All}) {
			t.row(printable(g.Name), strconv.Itoa(g.Made), strconv.Itoa(g.Active), strconv.Itoa(g.Suspended), strconv.Itoa(g.Retired))
		}
		return t.flush()
	})
}

// inGroup is the expression that selects the members of a group.
func inGroup(name string) string {
	return `group = "` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(name) + `"`
}

type groupShowCmd struct {
	apiFlag
	Name  string `arg:"" help:"Name of the group."`
	Limit int    `default:"1000" help:"Devices at most; 0: all."`
	JSON  bool   `name:"json" help:"Print JSON, one device a line."`
}

// Run implements kong.
func (c *groupShowCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		return printTable(healthTable(stdout), c.JSON, c.Limit, func(yield func(api.DeviceHealth, error) bool) {
			none := true
			for d, err := range cl.FleetHealth(ctx, inGroup(c.Name)) {
				if none = false; !yield(d, err) {
					return
				}
			}
			if none {
				yield(api.DeviceHealth{}, fmt.Errorf("no device is in a group %q: sluice group list shows those that have members", c.Name))
			}
		}, healthRow)
	})
}

// someDevices are those that a command changes.
type someDevices struct {
	IDs     []string `arg:"" name:"id" optional:"" help:"Device ids."`
	Where   string   `placeholder:"EXPRESSION" help:"Devices that this selects now, as in sluice device list; needs --confirm."`
	Confirm bool     `help:"Do it. Otherwise --where only says which devices it would be."`
}

// change has them changed, and says that they are what done says.
func (s *someDevices) change(ctx context.Context, cl *client.Client, done string, do func([]string) (api.FleetChange, error)) error {
	if (len(s.IDs) > 0) == (s.Where != "") {
		return errors.New("name devices, or select them with --where")
	}
	ids := s.IDs
	if s.Where != "" {
		for d, err := range counted(false, "selecting devices", cl.FleetHealth(ctx, s.Where)) {
			if err != nil {
				return err
			}
			ids = append(ids, d.ID)
		}
		if len(ids) == 0 {
			fmt.Fprintln(stdout, "no device is like that")
			return nil
		}
		if !s.Confirm {
			fmt.Fprintf(stdout, "%s would be %s: %s\n--confirm does it\n", devicesInWords(len(ids)), done, firstNames(ids))
			return nil
		}
	}
	sum, err := inBatches(ids, do)
	if errors.Is(err, api.ErrInvalid) && len(ids) == 1 {
		return err
	} else if err != nil {
		return fmt.Errorf("%w (at least %d of %d devices are done; a repeat is harmless)", err, sum.Changed+sum.Unchanged, len(ids))
	}
	fmt.Fprintf(stdout, "%s: %s", done, devicesInWords(sum.Changed))
	if sum.Unchanged > 0 {
		fmt.Fprintf(stdout, ", and %d as before", sum.Unchanged)
	}
	if fmt.Fprintln(stdout); len(sum.Made) > 0 {
		fmt.Fprintf(stdout, "not known until now: %s\n", firstNames(sum.Made))
	}
	if len(sum.Unknown) > 0 {
		return fmt.Errorf("%s not known: %s", devicesInWords(len(sum.Unknown)), firstNames(sum.Unknown))
	}
	return nil
}

func inBatches(ids []string, do func([]string) (api.FleetChange, error)) (sum api.FleetChange, err error) {
	p := startProgress(false, "changing devices")
	defer p.stop()
	ids = slices.Compact(slices.Sorted(slices.Values(ids)))
	done := 0
	for some := range slices.Chunk(ids, api.DevicesMax) {
		p.set(int64(done), int64(len(ids)), count(done)+" of "+count(len(ids)))
		one, err := do(some)
		sum.Changed, sum.Unchanged = sum.Changed+one.Changed, sum.Unchanged+one.Unchanged
		sum.Made, sum.Unknown = append(sum.Made, one.Made...), append(sum.Unknown, one.Unknown...)
		if done += len(some); err != nil {
			return sum, err
		}
	}
	return sum, nil
}

func devicesInWords(n int) string {
	if n == 1 {
		return "1 device"
	}
	return count(n) + " devices"
}

func firstNames(ids []string) string {
	if len(ids) > namedMax {
		return strings.Join(ids[:namedMax], ", ") + ", ..."
	}
	return strings.Join(ids, ", ")
}

type groupAddCmd struct {
	apiFlag
	Name string `arg:"" help:"Name of the group."`
	someDevices
}

// Run implements kong.
func (c *groupAddCmd) Run(ctx context.Context) error {
	if err := telemetry.CheckGroup(c.Name); err != nil {
		return err
	}
	return c.with(func(cl *client.Client) error {
		return c.change(ctx, cl, "added to "+printable(c.Name), func(ids []string) (api.FleetChange, error) { return cl.AddToGroup(ctx, c.Name, ids...) })
	})
}

type groupRemoveCmd struct {
	apiFlag
	Name string `arg:"" help:"Name of the group."`
	someDevices
	All bool `help:"All its members; needs --confirm."`
}

// Run implements kong.
func (c *groupRemoveCmd) Run(ctx context.Context) error {
	if c.All {
		if c.Where != "" || len(c.IDs) > 0 {
			return errors.New("--all needs no devices and no --where")
		}
		c.Where = inGroup(c.Name)
	}
	return c.with(func(cl *client.Client) error {
		return c.change(ctx, cl, "removed from "+printable(c.Name), func(ids []string) (api.FleetChange, error) { return cl.RemoveFromGroup(ctx, c.Name, ids...) })
	})
}
