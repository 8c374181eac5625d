package main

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
	"github.com/sluice-iot/sluice/device/targets"
	"github.com/sluice-iot/sluice/firmware/cohort"
	"github.com/sluice-iot/sluice/firmware/rollout"
)

type rolloutCmd struct {
	Start    rolloutStartCmd    `cmd:"" role:"operator" help:"Bring a version to devices in stages, and take it back if their telemetry speaks against it."`
	List     rolloutListCmd     `cmd:"" role:"viewer" help:"List the rollouts, the newest first."`
	Show     rolloutShowCmd     `cmd:"" role:"viewer" help:"Show how far a rollout is, and how its devices are beside those that wait."`
	Pause    rolloutPauseCmd    `cmd:"" role:"operator" help:"Give the firmware to no further device for now; those that have it are still watched."`
	Resume   rolloutResumeCmd   `cmd:"" role:"operator" help:"End a pause."`
	Advance  rolloutAdvanceCmd  `cmd:"" role:"operator" help:"End the present stage now, whatever speaks against it."`
	Cancel   rolloutCancelCmd   `cmd:"" role:"operator" help:"End a rollout; devices that have the firmware keep it."`
	Rollback rolloutRollbackCmd `cmd:"" role:"operator" help:"Halt a rollout, also one that has ended, and give its devices the version that they had."`
	Delete   rolloutDeleteCmd   `cmd:"" role:"operator" help:"Forget a rollout that has ended, with its jobs."`
}

// rolloutOutput is how a rollout is shown.
type rolloutOutput struct {
	Wait bool `help:"Follow it until it has ended or is held; the exit code is 0 only if it is completed."`
	JSON bool `name:"json" help:"Print JSON."`
}

type rolloutStartCmd struct {
	apiFlag
	firmwareName
	Device []string `help:"Ids of devices; without these, --group and --where: all of the model."`
	Group  []string `help:"Groups of devices."`
	Where  string   `help:"Expression that selects devices, as for sluice device list."`

	ID         string        `name:"id" help:"Id of the rollout and its job; default: made of model and version."`
	Stages     []string      `placeholder:"10,10%,all" help:"How many devices have it at each stage: a number, a percentage, or all."`
	Manual     bool          `help:"A stage that has passed waits for sluice firmware rollout advance."`
	Rate       int           `placeholder:"N" help:"Devices that are told in a minute; default: a whole stage at once."`
	Watch      time.Duration `placeholder:"30m" help:"For so long a device has to do well after its update."`
	Silence    time.Duration `placeholder:"5m" help:"No shorter pause is silence: more than a restart takes. By default no longer than --watch."`
	Timeout    time.Duration `placeholder:"1h" help:"From the beginning of an update until the device has to report the version."`
	Tolerance  *float64      `placeholder:"5" help:"Percent of the updated devices that may be anomalous, or silent, beyond the share of the others."`
	Failures   *float64      `placeholder:"10" help:"Percent of the updates that may fail."`
	Ignore     []string      `placeholder:"*uptime*,*boot*" help:"Sensors whose anomalies are expected, with * for any text."`
	Attribute  string        `placeholder:"firmware_version" help:"Attribute in which devices report their version."`
	Fallback   string        `placeholder:"VERSION" help:"What a rollback gives devices whose earlier version is not known, or not here."`
	NoRollback bool          `help:"A halt only stops it."`
	Beside     bool          `help:"Start although another rollout of the model runs, for other devices."`
	rolloutOutput
}

// Run implements kong.
func (c *rolloutStartCmd) Run(ctx context.Context) error {
	if c.Watch%time.Second != 0 || c.Silence%time.Second != 0 || c.Timeout%time.Second != 0 {
		return errors.New("--watch, --silence and --timeout are whole seconds")
	}
	return c.with(func(cl *client.Client) error {
		r, err := cl.StartRollout(ctx, rollout.Request{Targets: targets.Set{IDs: c.Device, Groups: c.Group, Where: c.Where}, Beside: c.Beside, Plan: rollout.Plan{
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

func (o *rolloutOutput) show(ctx context.Context, cl *client.Client, r *rollout.Rollout) error {
	going := []string{rollout.Running, rollout.Paused, rollout.Halting, rollout.RollingBack}
	for said, heard := "", time.Now(); o.Wait && slices.Contains(going, r.State); {
		if line := fmt.Sprintf("%s, stage %s: %d of %d devices run it", r.State, rolloutStage(r), r.Running, r.Devices); line != said && !o.JSON {
			fmt.Fprintln(stdout, time.Now().Format(time.TimeOnly), line)
			said = line
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("rollout %s goes on without this command", r.ID)
		case <-time.After(time.Second):
		}
		if next, err := cl.Rollout(ctx, r.ID); err == nil {
			r, heard = &next, time.Now()
		} else if time.Since(heard) > rolloutPatience {
			return err
		}
	}
	var err error
	if o.JSON {
		err = printJSON(stdout, r)
	} else {
		err = printRollout(r)
	}
	if err == nil && o.Wait && r.State != rollout.Completed {
		return fmt.Errorf("rollout %s is %s: %s", r.ID, strings.ReplaceAll(r.State, "_", " "), r.Reason)
	}
	return err
}

func rolloutStage(r *rollout.Rollout) string {
	return fmt.Sprintf("%d of %d (%s)", r.Stage+1, len(r.Stages), r.Stages[r.Stage])
}

func printRollout(r *rollout.Rollout) error {
	line := func(name, format string, args ...any) {
		fmt.Fprintf(stdout, "%-9s %s\n", name, printable(fmt.Sprintf(format, args...)))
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
	fmt.Fprintln(stdout)
	t := newTable(stdout, map[bool]string{true: "COHORT", false: "COHORT, AT THE END"}[r.Ended.IsZero()], ">DEVICES", ">ANOMALOUS", ">SILENT", ">BLIND")
	for i, of := range []cohort.Cohort{c.Fresh, c.Earlier, c.Control} {
		t.row([]string{"updated in this stage", "updated before", "waiting"}[i], strconv.Itoa(of.Devices), strconv.Itoa(of.Anomalous), strconv.Itoa(of.Silent), strconv.Itoa(of.Blind))
	}
	return t.flush()
}

type rolloutListCmd struct {
	apiFlag
	JSON bool `name:"json" help:"Print JSON."`
}

// Run implements kong.
func (c *rolloutListCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		list, err := cl.Rollouts(ctx)
		if err != nil {
			return err
		}
		if c.JSON {
			return printJSON(stdout, list)
		}
		t := newTable(stdout, "ROLLOUT", "FIRMWARE", "STATE", "STAGE", ">TOLD", "BEGUN", "WHY")
		for i := range list {
			r := &list[i]
			t.row(r.ID, r.Model+"/"+r.Version, r.State, rolloutStage(r), strconv.Itoa(r.Census.Told), r.Created.Format(time.RFC3339), cmp.Or(r.Reason, "-"))
		}
		return t.flush()
	})
}

// rolloutID is a command about one rollout.
type rolloutID struct {
	apiFlag
	ID string `arg:"" help:"Id of the rollout."`
}

// do gives an order, and shows what has come of it.
func (c *rolloutID) do(ctx context.Context, output rolloutOutput, order func(*client.Client, context.Context, string) error) error {
	return c.with(func(cl *client.Client) error {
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
		Fallback string `placeholder:"VERSION" help:"For devices whose earlier version is not known, or not here."`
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
	return c.with(func(cl *client.Client) error {
		err := cl.DeleteRollout(ctx, c.ID)
		if err == nil {
			fmt.Fprintf(stdout, "rollout %s deleted\n", c.ID)
		}
		return err
	})
}
