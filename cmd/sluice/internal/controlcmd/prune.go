package controlcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/jobspec"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/internal/features/jobs"
	"github.com/sluice-iot/sluice/internal/lib/duration"
)

type clientsPruneCmd struct {
	connect.APIFlags
	Prefix     string `help:"Select by client id prefix."`
	Contains   string `help:"Select by client id substring."`
	OfflineFor string `placeholder:"TIME" help:"Select clients that have been offline for this long, such as 2d; 0s selects all."`
	Confirm    bool   `help:"End the sessions. Otherwise they are only listed."`
}

// Help is shown with --help.
func (clientsPruneCmd) Help() string {
	return `Ending a session discards its subscriptions and queued messages. Connected clients keep theirs.

  sluice clients prune --prefix viewer- --offline-for 1d
  sluice clients prune --prefix viewer- --offline-for 1d --confirm`
}

// Run implements kong.
func (c *clientsPruneCmd) Run(ctx context.Context) error {
	if c.Prefix+c.Contains+c.OfflineFor == "" {
		return errors.New("select sessions with --prefix, --contains or --offline-for")
	}
	return c.With(func(cl *client.Client) error {
		pruned, err := cl.PruneSessions(ctx, v1.PruneSessions{Prefix: c.Prefix, Contains: c.Contains, OfflineFor: c.OfflineFor, Confirm: c.Confirm})
		if err != nil {
			return err
		}
		if pruned.Sessions == 0 {
			fmt.Fprintln(output.Stdout, "no sessions of offline clients match")
			return nil
		}
		for _, id := range pruned.Examples {
			fmt.Fprintln(output.Stdout, output.Printable(id))
		}
		if pruned.Sessions > len(pruned.Examples) {
			fmt.Fprintln(output.Stdout, "...")
		}
		outcome := "would be ended: add --confirm to proceed"
		if c.Confirm {
			outcome = "ended"
		}
		fmt.Fprintf(output.Stdout, "%d sessions with %d queued messages %s\n", pruned.Sessions, pruned.Queued, outcome)
		return nil
	})
}

type jobPruneCmd struct {
	connect.APIFlags
	Prefix    string   `help:"Select by job id prefix."`
	Status    []string `help:"Select by status, such as COMPLETED, CANCELED or IN_PROGRESS."`
	OlderThan string   `placeholder:"TIME" help:"Select jobs that were created this long ago, such as 30d; 0s selects all."`
	Force     bool     `help:"Also delete jobs that have not ended, and those of firmware rollouts."`
	Confirm   bool     `help:"Delete the jobs. Otherwise they are only listed."`
}

// Help is shown with --help.
func (jobPruneCmd) Help() string {
	return `Deleting a job removes its executions with their results. A firmware rollout cannot be rolled back
without its job.

  sluice job prune --older-than 30d
  sluice job prune --prefix daily- --older-than 7d --force --confirm`
}

var jobStatuses = []string{jobs.Scheduled, jobs.InProgress, jobs.Paused, jobs.Completed, jobs.Canceled, jobs.Deleting}

// filter returns the selection of the flags.
func (c *jobPruneCmd) filter() (func(*jobspec.Job) bool, error) {
	if c.Prefix+c.OlderThan == "" && len(c.Status) == 0 {
		return nil, errors.New("select jobs with --prefix, --status or --older-than")
	}
	var statuses []string
	for _, status := range c.Status {
		if !slices.Contains(jobStatuses, awsWord(status)) {
			return nil, fmt.Errorf("unknown status %q: use one of %s", status, strings.Join(jobStatuses, ", "))
		}
		statuses = append(statuses, awsWord(status))
	}
	var age time.Duration
	if c.OlderThan != "" {
		var err error
		if age, err = duration.Parse(c.OlderThan); err != nil || age < 0 {
			return nil, fmt.Errorf("invalid --older-than %q: use a duration such as 12h or 30d", c.OlderThan)
		}
	}
	return func(j *jobspec.Job) bool {
		return strings.HasPrefix(j.ID, c.Prefix) && (statuses == nil || slices.Contains(statuses, j.Status)) &&
			(age == 0 || time.Since(j.CreatedAt) >= age)
	}, nil
}

// Run implements kong.
func (c *jobPruneCmd) Run(ctx context.Context) error {
	matches, err := c.filter()
	if err != nil {
		return err
	}
	return c.With(func(cl *client.Client) error {
		var selected []jobspec.Job
		spared := 0
		for j, err := range cl.Jobs(ctx) {
			switch {
			case err != nil:
				return err
			case !matches(&j):
			case !c.Force && (j.EndedAt.IsZero() || j.Owner != ""):
				spared++
			default:
				selected = append(selected, j)
			}
		}
		if spared > 0 {
			fmt.Fprintln(output.Stdout, spared, "matching jobs have not ended or belong to a rollout: add --force to include them")
		}
		if len(selected) == 0 {
			fmt.Fprintln(output.Stdout, "no jobs to delete")
			return nil
		}
		if !c.Confirm {
			return previewJobs(selected)
		}
		for i := range selected {
			id := selected[i].ID
			if err := cl.DeleteJob(ctx, id, c.Force); err != nil && !errors.Is(err, v1.ErrNotFound) {
				return fmt.Errorf("delete job %s: %w", id, err)
			}
			fmt.Fprintln(output.Stdout, id, "deleted")
		}
		return nil
	})
}

func previewJobs(selected []jobspec.Job) error {
	t := output.NewTable(output.Stdout, "JOB", "STATUS", "CREATED", ">DEVICES", ">NOT ENDED")
	executions := 0
	for i := range selected {
		j := &selected[i]
		executions += j.Progress.Total()
		t.Row(j.ID, j.Status, j.CreatedAt.Format(time.RFC3339), output.Count(j.Progress.Total()), output.Count(j.Progress.Open()))
	}
	if err := t.Flush(); err != nil {
		return err
	}
	fmt.Fprintf(output.Stdout, "%d jobs with %d executions would be deleted: add --confirm to proceed\n", len(selected), executions)
	return nil
}
