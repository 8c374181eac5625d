package controlcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/api/v1/rolloutspec"
	"github.com/sluice-iot/sluice/api/v1/targetspec"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

type rolloutCmd struct {
	Start    rolloutStartCmd    `cmd:"" role:"operator" help:"Roll out a version in stages, and roll it back if device telemetry degrades."`
	List     rolloutListCmd     `cmd:"" role:"viewer" help:"List rollouts, newest first."`
	Show     rolloutShowCmd     `cmd:"" role:"viewer" help:"Show a rollout's progress, comparing updated devices with those still waiting."`
	Pause    rolloutPauseCmd    `cmd:"" role:"operator" help:"Pause a rollout; updated devices are still monitored."`
	Resume   rolloutResumeCmd   `cmd:"" role:"operator" help:"Resume a paused rollout."`
	Advance  rolloutAdvanceCmd  `cmd:"" role:"operator" help:"End the current stage now, overriding its health checks."`
	Cancel   rolloutCancelCmd   `cmd:"" role:"operator" help:"Cancel a rollout; updated devices keep the firmware."`
	Rollback rolloutRollbackCmd `cmd:"" role:"operator" help:"Halt a running or finished rollout and return its devices to their previous version."`
	Delete   rolloutDeleteCmd   `cmd:"" role:"operator" help:"Delete a finished rollout and its jobs."`
}

// rolloutOutput is how a rollout is shown.
type rolloutOutput struct {
	Wait bool `help:"Wait until the rollout ends or is held; exit 0 only if it completed."`
	JSON bool `name:"json" help:"Print JSON."`
}

type rolloutStartCmd struct {
	connect.APIFlags
	firmwareName
	Device []string `help:"Device ids. Without --device, --group or --where, all devices of the model are selected."`
	Group  []string `help:"Device groups."`
	Where  string   `help:"Filter expression, as in sluice device list."`

	ID         string        `name:"id" help:"Id of the rollout and its job; default: derived from model and version."`
	Stages     []string      `placeholder:"10,10%,all" help:"Cumulative number of devices at each stage: a number, a percentage, or all."`
	Manual     bool          `help:"Wait for sluice firmware rollout advance after each successful stage."`
	Rate       int           `placeholder:"N" help:"Devices notified per minute; default: a whole stage at once."`
	Watch      time.Duration `placeholder:"30m" help:"How long a device must stay healthy after its update."`
	Silence    time.Duration `placeholder:"5m" help:"Minimum gap in telemetry that counts as silence; must exceed the restart time. The default is capped at --watch."`
	Timeout    time.Duration `placeholder:"1h" help:"Time from the start of an update within which the device must report the new version."`
	Tolerance  *float64      `placeholder:"5" help:"Percentage points by which the share of anomalous or silent updated devices may exceed that of the other devices."`
	Failures   *float64      `placeholder:"10" help:"Percentage of updates that may fail."`
	Ignore     []string      `placeholder:"*uptime*,*boot*" help:"Sensors whose anomalies are ignored; * is a wildcard."`
	Attribute  string        `placeholder:"firmware_version" help:"Attribute in which devices report their version."`
	Fallback   string        `placeholder:"VERSION" help:"Version to roll back to if a device's previous version is unknown or not stored in the cluster."`
	NoRollback bool          `help:"Do not roll back when the rollout halts."`
	Beside     bool          `help:"Start even if another rollout for this model is running on other devices."`
	rolloutOutput
}

// Run implements kong.
func (c *rolloutStartCmd) Run(ctx context.Context) error {
	if c.Watch%time.Second != 0 || c.Silence%time.Second != 0 || c.Timeout%time.Second != 0 {
		return errors.New("--watch, --silence and --timeout must be whole seconds")
	}
	return c.With(func(cl *client.Client) error {
		r, err := cl.StartRollout(ctx, rolloutspec.Request{Targets: targetspec.Set{IDs: c.Device, Groups: c.Group, Where: c.Where}, Beside: c.Beside, Plan: rolloutspec.Plan{
			ID: c.ID, Model: c.Model, Version: c.Version, Stages: c.Stages, Manual: c.Manual, PerMinute: c.Rate,
			WatchSeconds: int64(c.Watch.Seconds()), SilenceSeconds: int64(c.Silence.Seconds()), TimeoutSeconds: int64(c.Timeout.Seconds()),
			TolerancePercent: c.Tolerance, FailuresPercent: c.Failures, Ignore: c.Ignore, Attribute: c.Attribute, Fallback: c.Fallback, NoBack: c.NoRollback,
		}})
		if err != nil {
			return err
		}
		return c.show(ctx, cl, &r)
	})
}

// rolloutPatience is how long a rollout is followed while the node does not answer for it.
const rolloutPatience = time.Minute

func (o *rolloutOutput) show(ctx context.Context, cl *client.Client, r *rolloutspec.Rollout) error {
	going := []string{rolloutspec.Running, rolloutspec.Paused, rolloutspec.Halting, rolloutspec.RollingBack}
	for said, heard := "", time.Now(); o.Wait && slices.Contains(going, r.State); {
		if line := fmt.Sprintf("%s, stage %s: %d of %d devices updated", r.State, rolloutStage(r), r.Running, r.Devices); line != said && !o.JSON {
			fmt.Fprintln(output.Stdout, time.Now().Format(time.TimeOnly), line)
			said = line
		}
		if !retry.Wait(ctx, time.Second) {
			return fmt.Errorf("rollout %s continues in the background", r.ID)
		}
		if next, err := cl.Rollout(ctx, r.ID); err == nil {
			r, heard = &next, time.Now()
		} else if time.Since(heard) > rolloutPatience {
			return err
		}
	}
	var err error
	if o.JSON {
		err = output.JSON(output.Stdout, r)
	} else {
		err = printRollout(r)
	}
	if err == nil && o.Wait && r.State != rolloutspec.Completed {
		return fmt.Errorf("rollout %s is %s: %s", r.ID, strings.ReplaceAll(r.State, "_", " "), r.Reason)
	}
	return err
}

func rolloutStage(r *rolloutspec.Rollout) string {
	return fmt.Sprintf("%d of %d (%s)", r.Stage+1, len(r.Stages), r.Stages[r.Stage])
}

func printRollout(r *rolloutspec.Rollout) error {
	line := func(name, format string, args ...any) {
		fmt.Fprintf(output.Stdout, "%-9s %s\n", name, output.Printable(fmt.Sprintf(format, args...)))
	}
	c := &r.Census
	line("rollout", "%s: firmware %s/%s (%s)", r.ID, r.Model, r.Version, r.Targets)
	line("state", "%s", strings.TrimSuffix(r.State+": "+r.Reason, ": "))
	line("stage", "%s, since %s", rolloutStage(r), r.StageBegan.Format(time.RFC3339))
	if r.Node != "" {
		line("judge", "node %s", r.Node)
	}
	line("devices", "%d, of which %d report the version now", r.Devices, r.Running)
	line("told", "%d: %d proven, %d pending, %d absent, %d failed", c.Told, c.Proven, c.Pending, c.Absent, c.Failed)
	for _, s := range r.Suspects {
		line("suspect", "%s: %s", s.Device, s.Why)
	}
	for _, way := range r.Back {
		if way.Job != "" {
			line("back", "to %s: %d of %d devices, %d failed (job %s)", way.To, way.Done, way.Devices, way.Failed, way.Job)
		}
	}
	for _, note := range r.Notes {
		line("note", "%s", note)
	}
	fmt.Fprintln(output.Stdout)
	t := output.NewTable(output.Stdout, map[bool]string{true: "COHORT", false: "COHORT, AT THE END"}[r.Ended.IsZero()], ">DEVICES", ">ANOMALOUS", ">SILENT", ">BLIND")
	for i, of := range []rolloutspec.Cohort{c.Fresh, c.Earlier, c.Control} {
		t.Row([]string{"updated in this stage", "updated earlier", "waiting"}[i], strconv.Itoa(of.Devices), strconv.Itoa(of.Anomalous), strconv.Itoa(of.Silent), strconv.Itoa(of.Blind))
	}
	return t.Flush()
}

type rolloutListCmd struct {
	connect.APIFlags
	JSON bool `name:"json" help:"Print JSON."`
}

// Run implements kong.
func (c *rolloutListCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		list, err := cl.Rollouts(ctx)
		if err != nil {
			return err
		}
		if c.JSON {
			return output.JSON(output.Stdout, list)
		}
		t := output.NewTable(output.Stdout, "ROLLOUT", "FIRMWARE", "STATE", "STAGE", ">TOLD", "BEGUN", "WHY")
		for i := range list {
			r := &list[i]
			t.Row(r.ID, r.Model+"/"+r.Version, r.State, rolloutStage(r), strconv.Itoa(r.Census.Told), r.Created.Format(time.RFC3339), cmp.Or(r.Reason, "-"))
		}
		return t.Flush()
	})
}

// rolloutID is a command about one rollout.
type rolloutID struct {
	connect.APIFlags
	ID string `arg:"" help:"Rollout id."`
}

// do gives an order, and shows what has come of it.
func (c *rolloutID) do(ctx context.Context, output rolloutOutput, order func(*client.Client, context.Context, string) error) error {
	return c.With(func(cl *client.Client) error {
		if err := order(cl, ctx, c.ID); err != nil {
			return err
		}
		r, err := cl.Rollout(ctx, c.ID)
		if err != nil {
			return err
		}
		return output.show(ctx, cl, &r)
	})
}

type (
	rolloutShowCmd struct {
		rolloutID
		rolloutOutput
	}
	rolloutPauseCmd    struct{ rolloutID }
	rolloutResumeCmd   struct{ rolloutID }
	rolloutAdvanceCmd  struct{ rolloutID }
	rolloutCancelCmd   struct{ rolloutID }
	rolloutDeleteCmd   struct{ rolloutID }
	rolloutRollbackCmd struct {
		rolloutID
		Fallback string `placeholder:"VERSION" help:"Version to roll back to if a device's previous version is unknown or not stored in the cluster."`
	}
)

// Run implements kong.
func (c *rolloutShowCmd) Run(ctx context.Context) error {
	return c.do(ctx, c.rolloutOutput, func(*client.Client, context.Context, string) error { return nil })
}

// Run implements kong.
func (c *rolloutPauseCmd) Run(ctx context.Context) error {
	return c.do(ctx, rolloutOutput{}, (*client.Client).PauseRollout)
}

// Run implements kong.
func (c *rolloutResumeCmd) Run(ctx context.Context) error {
	return c.do(ctx, rolloutOutput{}, (*client.Client).ResumeRollout)
}

// Run implements kong.
func (c *rolloutAdvanceCmd) Run(ctx context.Context) error {
	return c.do(ctx, rolloutOutput{}, (*client.Client).AdvanceRollout)
}

// Run implements kong.
func (c *rolloutCancelCmd) Run(ctx context.Context) error {
	return c.do(ctx, rolloutOutput{}, (*client.Client).CancelRollout)
}

// Run implements kong.
func (c *rolloutRollbackCmd) Run(ctx context.Context) error {
	return c.do(ctx, rolloutOutput{}, func(cl *client.Client, ctx context.Context, id string) error { return cl.RollBack(ctx, id, c.Fallback) })
}

// Run implements kong.
func (c *rolloutDeleteCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		err := cl.DeleteRollout(ctx, c.ID)
		if err == nil {
			fmt.Fprintf(output.Stdout, "rollout %s deleted\n", c.ID)
		}
		return err
	})
}
