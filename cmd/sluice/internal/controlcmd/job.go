package controlcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/jobspec"
	"github.com/sluice-iot/sluice/api/v1/targetspec"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/progress"
	"github.com/sluice-iot/sluice/internal/features/jobs"
	jobstate "github.com/sluice-iot/sluice/internal/features/jobs/state"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// JobCmd is the command "sluice job".
type JobCmd struct {
	Create     jobCreateCmd     `cmd:"" role:"operator" help:"Create a job from flags or from a file in Sluice or AWS CreateJob format."`
	List       jobListCmd       `cmd:"" role:"viewer" help:"List jobs with their progress, or the jobs of one device."`
	Show       jobShowCmd       `cmd:"" role:"viewer" help:"Show a job's progress and what it is waiting for."`
	Executions jobExecutionsCmd `cmd:"" role:"viewer" help:"List a job's executions and their status, by device."`
	Pause      jobPauseCmd      `cmd:"" role:"operator" help:"Pause a job and hide queued executions from devices; executions in progress continue."`
	Resume     jobResumeCmd     `cmd:"" role:"operator" help:"Resume a paused job."`
	Advance    jobAdvanceCmd    `cmd:"" role:"operator" help:"Advance a job to its next rollout stage."`
	Rate       jobRateCmd       `cmd:"" role:"operator" help:"Change a job's rollout rate."`
	Cancel     jobCancelCmd     `cmd:"" role:"operator" help:"Cancel a job, or its execution on one device."`
	Delete     jobDeleteCmd     `cmd:"" role:"operator" help:"Delete a job and its executions."`
	Prune      jobPruneCmd      `cmd:"" role:"operator" help:"Delete the jobs that match a filter."`
}

type jobArg struct {
	connect.APIFlags
	ID string `arg:"" name:"job" help:"Job id."`
}

// then does something with a job, and shows what has become of it.
func (c *jobArg) then(ctx context.Context, do func(*client.Client) error) error {
	return c.With(func(cl *client.Client) error {
		if err := do(cl); err != nil {
			return err
		}
		j, err := cl.Job(ctx, c.ID)
		if err != nil {
			return err
		}
		return printJob(output.Stdout, &j)
	})
}

type jobListCmd struct {
	connect.APIFlags
	Device string `help:"List this device's jobs and what each is waiting for."`
	JSON   bool   `name:"json" help:"Print JSON, one job per line."`
}

// Run implements kong.
func (c *jobListCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		if c.Device != "" {
			list, err := cl.DeviceJobs(ctx, c.Device)
			if err != nil {
				return err
			}
			return printExecutions("JOB", c.JSON, func(yield func(v1.JobExecution, error) bool) {
				for i := range list {
					if !yield(list[i], nil) {
						return
					}
				}
			})
		}
		t := output.NewTable(output.Stdout, "JOB", "STATUS", ">DEVICES", ">ENDED", ">WAITING", ">QUEUED", ">IN PROGRESS", ">SUCCEEDED", ">FAILED", "NOTE")
		for j, err := range cl.Jobs(ctx) {
			if err == nil && c.JSON {
				err = output.JSONLine(output.Stdout, j)
			}
			if err != nil {
				return err
			}
			if p := &j.Progress; !c.JSON {
				t.Row(j.ID, j.Status, output.Count(p.Total()), endedShare(p), output.Count(p.Waiting+p.Held), output.Count(p.Queued), output.Count(p.InProgress+p.Confirming),
					output.Count(p.Succeeded), output.Count(p.Executed()-p.Succeeded), output.Printable(cmp.Or(j.Reason, strings.Join(j.Holds, "; "))))
			}
		}
		if c.JSON {
			return nil
		}
		return t.Flush()
	})
}

func endedShare(p *jobspec.Progress) string {
	return strconv.Itoa(100*(p.Total()-p.Open())/max(1, p.Total())) + " %"
}

type jobShowCmd struct {
	jobArg
	jobWaitFlags
}

// Run implements kong.
func (c *jobShowCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		j, err := cl.Job(ctx, c.ID)
		if err != nil {
			return err
		}
		return c.report(ctx, cl, &j)
	})
}

type jobWaitFlags struct {
	Wait time.Duration `placeholder:"TIME" help:"Wait up to this long for the job or its stage to end; exit 0 only if it ended with no failed device."`
	JSON bool          `name:"json" help:"Print JSON."`
}

// jobPoll is how often a job is asked for while it is waited for.
const jobPoll = 500 * time.Millisecond

// report prints a job, after waiting for it if that is asked for.
func (c *jobWaitFlags) report(ctx context.Context, cl *client.Client, j *jobspec.Job) error {
	over := func() bool { return !j.EndedAt.IsZero() || j.StageOver && j.Progress.Waiting > 0 }
	meter := progress.StartLong("waiting for the job", nil)
	defer meter.Stop()
	for end := time.Now().Add(c.Wait); !over() && time.Now().Before(end) && ctx.Err() == nil; {
		retry.Wait(ctx, min(jobPoll, time.Until(end)))
		next, err := cl.Job(ctx, j.ID)
		if errors.Is(err, v1.ErrUnavailable) || ctx.Err() != nil {
			continue // a fail-over, which the job survives
		} else if err != nil {
			return err
		}
		*j = next
		p := &j.Progress
		ended := int64(p.Total() - p.Open())
		meter.Set(ended, int64(p.Total()), countsText(p))
		meter.Count(ended)
	}
	meter.Stop()
	var err error
	if c.JSON {
		err = output.JSONLine(output.Stdout, j)
	} else {
		err = printJob(output.Stdout, j)
	}
	switch p := &j.Progress; {
	case err != nil || c.Wait == 0:
		return err
	case !over():
		return fmt.Errorf("job %s is still running after %v", j.ID, c.Wait)
	case p.Executed() > p.Succeeded:
		return fmt.Errorf("job %s did not succeed on %d devices: see sluice job executions %s", j.ID, p.Executed()-p.Succeeded, j.ID)
	case j.Status == jobs.Canceled || p.Succeeded == 0:
		return fmt.Errorf("job %s is %s: %s", j.ID, j.Status, cmp.Or(j.Reason, countsText(p)))
	}
	return nil
}

// countsText names the statuses that some device has.
func countsText(p *jobspec.Progress) string {
	var parts []string
	for s := jobstate.Waiting; s <= jobstate.Removed; s++ {
		if n := *s.In(&p.Counts); n > 0 {
			parts = append(parts, output.Count(n)+" "+strings.ReplaceAll(strings.ToLower(s.String()), "_", " "))
		}
	}
	return cmp.Or(strings.Join(parts, ", "), "no devices")
}

func printJob(w io.Writer, j *jobspec.Job) error {
	b, p := &strings.Builder{}, &j.Progress
	line := func(name, text string) {
		if text != "" {
			fmt.Fprintf(b, "%-12s %s\n", name, output.Printable(text))
		}
	}
	line("job", j.ID)
	line("status", strings.TrimSuffix(j.Status+": "+j.Reason, ": "))
	bar := progress.Bar(float64(p.Total()-p.Open())/float64(max(1, p.Total())), 24)
	line("progress", fmt.Sprintf("%s %s of %s", bar, endedShare(p), output.DevicesInWords(p.Total())))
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

func targetsText(j *jobspec.Job) string {
	text := j.Targets.String()
	if j.After != nil {
		text = "devices of job " + j.After.Job
	} else if j.Named > len(j.Targets.IDs) {
		text = strings.TrimSuffix(output.Count(j.Named)+" ids, "+targetspec.Set{Groups: j.Targets.Groups, Where: j.Targets.Where}.String(), ", ")
	}
	if j.Continuous {
		text += " (continuous)"
	}
	return text
}

type jobExecutionsCmd struct {
	jobArg
	Status string `help:"Filter by status, such as FAILED, TIMED_OUT or QUEUED."`
	JSON   bool   `name:"json" help:"Print JSON, one execution per line."`
}

// Run implements kong.
func (c *jobExecutionsCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		return printExecutions("DEVICE", c.JSON, cl.JobExecutions(ctx, c.ID, awsWord(c.Status)))
	})
}

// printExecutions has the JOB or the DEVICE in its first column.
func printExecutions(first string, asJSON bool, all func(func(v1.JobExecution, error) bool)) error {
	t := output.NewTable(output.Stdout, first, "STATUS", ">ATTEMPT", "UPDATED", "NOTE")
	for e, err := range all {
		if err == nil && asJSON {
			err = output.JSONLine(output.Stdout, e)
		}
		if err != nil {
			return err
		}
		if !asJSON {
			t.Row(map[string]string{"JOB": e.Job, "DEVICE": e.Device}[first], e.Status, strconv.Itoa(e.Attempt), e.UpdatedAt.Time().Format(time.RFC3339), output.Printable(executionNote(&e)))
		}
	}
	if asJSON {
		return nil
	}
	return t.Flush()
}

func executionNote(e *v1.JobExecution) string {
	var parts []string
	if e.Behind != "" {
		parts = append(parts, "waiting for job "+e.Behind)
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
	Reason string `help:"Reason, shown to other operators."`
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
	To int `placeholder:"STAGE" help:"Advance to this stage (counting from 1) instead of the next; beyond the last stage, all devices are included."`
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
			return fmt.Errorf("job %s is not held at a stage: see sluice job show %s", c.ID, c.ID)
		}
		return cl.AdvanceJob(ctx, c.ID, j.Stage+1)
	})
}

type jobRateCmd struct {
	jobArg
	PerMinute int `arg:"" help:"Devices per minute; 0 for no limit."`
}

// Run implements kong.
func (c *jobRateCmd) Run(ctx context.Context) error {
	return c.then(ctx, func(cl *client.Client) error { return cl.SetJobRate(ctx, c.ID, c.PerMinute) })
}

type jobCancelCmd struct {
	jobArg
	Device string `xor:"reason" help:"Cancel only this device's execution; the job continues."`
	Reason string `xor:"reason" help:"Reason, shown to other operators."`
	Force  bool   `help:"Also cancel executions in progress. Devices are notified but may be unable to stop."`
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
	Force bool `help:"Delete the job even if it has not ended."`
}

// Run implements kong.
func (c *jobDeleteCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		if err := cl.DeleteJob(ctx, c.ID, c.Force); err != nil {
			return err
		}
		fmt.Fprintln(output.Stdout, c.ID, "deleted")
		return nil
	})
}
