package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/client"
	executions "github.com/sluice-iot/sluice/device/jobs"
	"github.com/sluice-iot/sluice/device/targets"
	"github.com/sluice-iot/sluice/jobs"
)

type jobCmd struct {
	Create     jobCreateCmd     `cmd:"" role:"operator" help:"Make a job, by flags or from a file: one of Sluice, or one for CreateJob of AWS."`
	List       jobListCmd       `cmd:"" role:"viewer" help:"List the jobs with their progress, or those of one device."`
	Show       jobShowCmd       `cmd:"" role:"viewer" help:"Show how far a job is, and what it waits for."`
	Executions jobExecutionsCmd `cmd:"" role:"viewer" help:"List the devices of a job, and what has become of each."`
	Pause      jobPauseCmd      `cmd:"" role:"operator" help:"Stop a rollout, and hide from devices what is queued; what is in progress goes on."`
	Resume     jobResumeCmd     `cmd:"" role:"operator" help:"End the pause of a job."`
	Advance    jobAdvanceCmd    `cmd:"" role:"operator" help:"Let a rollout go on to its next stage."`
	Rate       jobRateCmd       `cmd:"" role:"operator" help:"Change how many devices get a job in a minute."`
	Cancel     jobCancelCmd     `cmd:"" role:"operator" help:"End a job, or its execution on one device."`
	Delete     jobDeleteCmd     `cmd:"" role:"operator" help:"Remove a job with its executions."`
}

type jobArg struct {
	apiFlag
	ID string `arg:"" name:"job" help:"Id of the job."`
}

// then does something with a job, and shows what has become of it.
func (c *jobArg) then(ctx context.Context, do func(*client.Client) error) error {
	return c.with(func(cl *client.Client) error {
		if err := do(cl); err != nil {
			return err
		}
		j, err := cl.Job(ctx, c.ID)
		if err != nil {
			return err
		}
		return printJob(stdout, &j)
	})
}

type jobListCmd struct {
	apiFlag
	Device string `help:"List the jobs of this device, and what each waits for there."`
	JSON   bool   `name:"json" help:"Print JSON, one job a line."`
}

// Run implements kong.
func (c *jobListCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		if c.Device != "" {
			list, err := cl.DeviceJobs(ctx, c.Device)
			if err != nil {
				return err
			}
			return printExecutions("JOB", c.JSON, func(yield func(api.JobExecution, error) bool) {
				for i := range list {
					if !yield(list[i], nil) {
						return
					}
				}
			})
		}
		t := newTable(stdout, "JOB", "STATUS", ">DEVICES", ">ENDED", ">WAITING", ">QUEUED", ">IN PROGRESS", ">SUCCEEDED", ">FAILED", "NOTE")
		for j, err := range cl.Jobs(ctx) {
			if err == nil && c.JSON {
				err = printLine(stdout, j)
			}
			if err != nil {
				return err
			}
			if p := &j.Progress; !c.JSON {
				t.row(j.ID, j.Status, count(p.Total()), endedShare(p), count(p.Waiting+p.Held), count(p.Queued), count(p.InProgress+p.Confirming),
					count(p.Succeeded), count(p.Executed()-p.Succeeded), printable(cmp.Or(j.Reason, strings.Join(j.Holds, "; "))))
			}
		}
		if c.JSON {
			return nil
		}
		return t.flush()
	})
}

func endedShare(p *jobs.Progress) string {
	return strconv.Itoa(100*(p.Total()-p.Open())/max(1, p.Total())) + " %"
}

type jobShowCmd struct {
	jobArg
	jobWaitFlags
}

// Run implements kong.
func (c *jobShowCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		j, err := cl.Job(ctx, c.ID)
		if err != nil {
			return err
		}
		return c.report(ctx, cl, &j)
	})
}

type jobWaitFlags struct {
	Wait time.Duration `placeholder:"TIME" help:"Wait so long for the end of the job or of its stage; the exit code is 0 only if it came and no device has failed."`
	JSON bool          `name:"json" help:"Print JSON."`
}

// jobPoll is how often a job is asked for while it is waited for.
const jobPoll = 500 * time.Millisecond

// report prints a job, after waiting for it if that is asked for.
func (c *jobWaitFlags) report(ctx context.Context, cl *client.Client, j *jobs.Job) error {
	over := func() bool { return !j.EndedAt.IsZero() || j.StageOver && j.Progress.Waiting > 0 }
	progress, drawn := newBar(os.Stderr), time.Now()
	for end := time.Now().Add(c.Wait); !over() && time.Now().Before(end) && ctx.Err() == nil; {
		time.Sleep(min(jobPoll, time.Until(end)))
		next, err := cl.Job(ctx, j.ID)
		if errors.Is(err, api.ErrUnavailable) || ctx.Err() != nil {
			continue // a fail-over, which the job survives
		} else if err != nil {
			return err
		}
		*j = next
		if p := &j.Progress; time.Since(drawn) >= progress.every() {
			drawn = time.Now()
			progress.draw(drawn, int64(p.Total()-p.Open()), int64(p.Total()), int64(p.Total()-p.Open()), countsText(p))
		}
	}
	progress.clear()
	var err error
	if c.JSON {
		err = printLine(stdout, j)
	} else {
		err = printJob(stdout, j)
	}
	switch p := &j.Progress; {
	case err != nil || c.Wait == 0:
		return err
	case !over():
		return fmt.Errorf("job %s has not ended after %v, and goes on", j.ID, c.Wait)
	case p.Executed() > p.Succeeded:
		return fmt.Errorf("job %s has not succeeded on %d devices: see sluice job executions %s", j.ID, p.Executed()-p.Succeeded, j.ID)
	case j.Status == jobs.Canceled || p.Succeeded == 0:
		return fmt.Errorf("job %s is %s: %s", j.ID, j.Status, cmp.Or(j.Reason, countsText(p)))
	}
	return nil
}

// countsText names the statuses that some device has.
func countsText(p *jobs.Progress) string {
	var parts []string
	for s := executions.Waiting; s <= executions.Removed; s++ {
		if n := *p.Of(s); n > 0 {
			parts = append(parts, count(n)+" "+strings.ReplaceAll(strings.ToLower(s.String()), "_", " "))
		}
	}
	return cmp.Or(strings.Join(parts, ", "), "no devices")
}

func printJob(w io.Writer, j *jobs.Job) error {
	b, p := &strings.Builder{}, &j.Progress
	line := func(name, text string) {
		if text != "" {
			fmt.Fprintf(b, "%-12s %s\n", name, printable(text))
		}
	}
	line("job", j.ID)
	line("status", strings.TrimSuffix(j.Status+": "+j.Reason, ": "))
	full := barWidth * (p.Total() - p.Open()) / max(1, p.Total())
	line("progress", fmt.Sprintf("[%s%s] %s of %s", strings.Repeat("#", full), strings.Repeat("-", barWidth-full), endedShare(p), devicesInWords(p.Total())))
	line("executions", countsText(p))
	for _, hold := range j.Holds {
		line("waits", hold)
	}
	line("description", j.Description)
	line("owner", j.Owner)
	line("targets", targetsText(j))
	if j.Stage < len(j.Stages) {
		line("stage", fmt.Sprintf("%d of %d", j.Stage+1, len(j.Stages)))
	}
	line("created", j.CreatedAt.Format(time.RFC3339))
	if !j.EndedAt.IsZero() {
		line("ended", j.EndedAt.Format(time.RFC3339))
	}
	_, err := io.WriteString(w, b.String())
	return err
}

func targetsText(j *jobs.Job) string {
	text := j.Targets.String()
	if j.After != nil {
		text = "devices of job " + j.After.Job
	} else if j.Named > len(j.Targets.IDs) {
		text = strings.TrimSuffix(count(j.Named)+" ids, "+targets.Set{Groups: j.Targets.Groups, Where: j.Targets.Where}.String(), ", ")
	}
	if j.Continuous {
		text += " (continuous)"
	}
	return text
}

type jobExecutionsCmd struct {
	jobArg
	Status string `help:"Only those with this status, such as FAILED, TIMED_OUT or QUEUED."`
	JSON   bool   `name:"json" help:"Print JSON, one execution a line."`
}

// Run implements kong.
func (c *jobExecutionsCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		return printExecutions("DEVICE", c.JSON, cl.JobExecutions(ctx, c.ID, awsWord(c.Status)))
	})
}

// printExecutions has the JOB or the DEVICE in its first column.
func printExecutions(first string, asJSON bool, all func(func(api.JobExecution, error) bool)) error {
	t := newTable(stdout, first, "STATUS", ">ATTEMPT", "UPDATED", "NOTE")
	for e, err := range all {
		if err == nil && asJSON {
			err = printLine(stdout, e)
		}
		if err != nil {
			return err
		}
		if !asJSON {
			t.row(map[string]string{"JOB": e.Job, "DEVICE": e.Device}[first], e.Status, strconv.Itoa(e.Attempt), e.UpdatedAt.Time().Format(time.RFC3339), printable(executionNote(&e)))
		}
	}
	if asJSON {
		return nil
	}
	return t.flush()
}

func executionNote(e *api.JobExecution) string {
	var parts []string
	if e.Behind != "" {
		parts = append(parts, "behind job "+e.Behind)
	}
	if e.Reason != "" {
		parts = append(parts, e.Reason)
	}
	for _, key := range slices.Sorted(maps.Keys(e.Details)) {
		parts = append(parts, fmt.Sprintf("%s=%.80s", key, e.Details[key]))
	}
	if e.TimesOutAt != 0 {
		parts = append(parts, "times out at "+e.TimesOutAt.Time().Format(time.RFC3339))
	}
	if e.Earlier != nil {
		parts = append(parts, strings.TrimSuffix("before: "+e.Earlier.Status+", "+executionNote(e.Earlier), ", "))
	}
	return strings.Join(parts, "; ")
}

type jobPauseCmd struct {
	jobArg
	Reason string `help:"For others to read."`
}

// Run implements kong.
func (c *jobPauseCmd) Run(ctx context.Context) error {
	return c.then(ctx, func(cl *client.Client) error { return cl.PauseJob(ctx, c.ID, c.Reason) })
}

type jobResumeCmd struct{ jobArg }

// Run implements kong.
func (c *jobResumeCmd) Run(ctx context.Context) error {
	return c.then(ctx, func(cl *client.Client) error { return cl.ResumeJob(ctx, c.ID) })
}

type jobAdvanceCmd struct {
	jobArg
	To int `placeholder:"STAGE" help:"Go on to this stage, counted from 1, and not to the next; behind the last one are all devices."`
}

// Run implements kong.
func (c *jobAdvanceCmd) Run(ctx context.Context) error {
	return c.then(ctx, func(cl *client.Client) error {
		if c.To != 0 {
			return cl.AdvanceJob(ctx, c.ID, c.To-1)
		}
		j, err := cl.Job(ctx, c.ID)
		if err != nil {
			return err
		}
		if j.Stage >= len(j.Stages) {
			return fmt.Errorf("no stage holds job %s: sluice job show %s says what it waits for", c.ID, c.ID)
		}
		return cl.AdvanceJob(ctx, c.ID, j.Stage+1)
	})
}

type jobRateCmd struct {
	jobArg
	PerMinute int `arg:"" help:"Devices a minute; 0 is no limit."`
}

// Run implements kong.
func (c *jobRateCmd) Run(ctx context.Context) error {
	return c.then(ctx, func(cl *client.Client) error { return cl.SetJobRate(ctx, c.ID, c.PerMinute) })
}

type jobCancelCmd struct {
	jobArg
	Device string `xor:"reason" help:"Only on this device; the job goes on."`
	Reason string `xor:"reason" help:"For others to read."`
	Force  bool   `help:"Also where it is in progress. Devices are told, and may be unable to stop."`
}

// Run implements kong.
func (c *jobCancelCmd) Run(ctx context.Context) error {
	return c.then(ctx, func(cl *client.Client) error {
		if c.Device != "" {
			return cl.CancelJobExecution(ctx, c.ID, c.Device, c.Force)
		}
		return cl.CancelJob(ctx, c.ID, c.Reason, c.Force)
	})
}

type jobDeleteCmd struct {
	jobArg
	Force bool `help:"Also if it has not ended."`
}

// Run implements kong.
func (c *jobDeleteCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		if err := cl.DeleteJob(ctx, c.ID, c.Force); err != nil {
			return err
		}
		fmt.Fprintln(stdout, c.ID, "deleted")
		return nil
	})
}
