package controlcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/api/v1/jobspec"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/flagvalue"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/internal/features/jobs"
	"github.com/sluice-iot/sluice/internal/lib/bom"
	"github.com/sluice-iot/sluice/internal/lib/duration"
)

type jobCreateCmd struct {
	connect.APIFlags
	ID          string `arg:"" optional:"" name:"job" help:"Job id; optional if set in the file."`
	File        string `placeholder:"FILE" help:"JSON job definition, also in aws iot create-job --cli-input-json format; - for standard input. Flags are applied on top."`
	Document    string `placeholder:"JSON|FILE" help:"Job document sent to devices: a JSON object, or a file containing one."`
	Description string `help:"Description of the job."`

	Device      []string `group:"Devices" placeholder:"ID" help:"Target this device; may be repeated."`
	DevicesFrom string   `group:"Devices" placeholder:"FILE" help:"Target the devices listed in a file, one id per line."`
	Group       []string `group:"Devices" placeholder:"NAME" help:"Target the members of a group; may be repeated."`
	Where       string   `group:"Devices" placeholder:"EXPRESSION" help:"Target the devices matching a filter, as in sluice device list."`
	FailedOf    string   `group:"Devices" placeholder:"JOB" help:"Target the devices on which another job failed or timed out."`
	Continuous  bool     `group:"Devices" help:"Also target devices that match later."`
	Namespace   string   `group:"Devices" help:"Put the job in a separate queue on each device, for a specific agent."`

	Rate     int      `group:"Pace" placeholder:"N" help:"Devices per minute; default: all at once."`
	Stage    []string `group:"Pace" placeholder:"N|P%" help:"Hold after this many devices until sluice job advance, such as --stage 5,10%."`
	Start    string   `group:"Pace" placeholder:"TIME" help:"Start time, absolute or relative to now: 2027-01-31T03:00 or 2h."`
	End      string   `group:"Pace" placeholder:"TIME" help:"Time after which no more devices receive the job, absolute or relative to now."`
	AtEnd    string   `group:"Pace" placeholder:"WHAT" help:"Action at --end: stop-rollout (default), cancel (queued executions too) or force-cancel (executions in progress too)."`
	Window   []string `group:"Pace" sep:"none" placeholder:"CRON/LENGTH" help:"Maintenance window in which devices see the job, such as '0 3 * * MON-FRI/2h'; may be repeated."`
	TimeZone string   `group:"Pace" name:"tz" placeholder:"ZONE" help:"Time zone for windows and for times without a zone; default: UTC."`

	Timeout string   `group:"Failures" placeholder:"TIME" help:"Execution timeout, counted from the start on a device, or never; default: 24h after the device's last update."`
	Retries int      `group:"Failures" placeholder:"N" help:"Number of retries for failed or timed-out executions."`
	Abort   []string `group:"Failures" placeholder:"[KIND:]P%/N" help:"Cancel when P % of at least N finished executions fail, as in 10%/100. Optional prefix: failed:, rejected: or timed-out:."`
	Confirm string   `group:"Failures" placeholder:"ATTRIBUTE=VALUE" help:"Count an execution as successful only once the device reports this value, such as firmware_version=1.2.0."`

	jobWaitFlags
}

// Help is shown with --help.
func (jobCreateCmd) Help() string {
	return `  sluice job create reboot --group lamps --document '{"operation":"reboot"}' --rate 600 --abort 10%/100
  sluice job create --file create-job.json --wait 10m`
}

// Run implements kong.
func (c *jobCreateCmd) Run(ctx context.Context) error {
	spec, err := c.read()
	if err != nil {
		return err
	}
	spec.ID, spec.Description, spec.Namespace = cmp.Or(c.ID, spec.ID), cmp.Or(c.Description, spec.Description), cmp.Or(c.Namespace, spec.Namespace)
	if err := errors.Join(c.targets(&spec), c.pace(&spec), c.schedule(&spec.Schedule, time.Now()), c.failures(&spec)); err != nil {
		return err
	}
	if err := jobs.Check(&spec); err != nil {
		return err
	}
	return c.With(func(cl *client.Client) error {
		j, err := cl.CreateJob(ctx, spec)
		if err != nil {
			return err
		}
		return c.report(ctx, cl, &j)
	})
}

// read begins a job with its file and its document.
func (c *jobCreateCmd) read() (spec jobspec.Spec, err error) {
	if text := strings.TrimSpace(c.Document); strings.HasPrefix(text, "{") {
		spec.Document = []byte(text)
	} else if text != "" {
		if spec.Document, err = flagvalue.ReadAll(strings.TrimPrefix(c.Document, "file://")); err != nil {
			return spec, fmt.Errorf("--document must be a JSON object or a file: %w", err)
		}
		spec.Document = bom.UTF8(spec.Document)
	}
	if c.File == "" {
		return spec, nil
	}
	file, err := flagvalue.ReadAll(strings.TrimPrefix(c.File, "file://"))
	if err != nil {
		return spec, err
	}
	spec, notes, err := jobs.Parse(file, spec.Document)
	for _, note := range notes {
		fmt.Fprintln(output.Stderr, "note:", note)
	}
	return spec, err
}

func (c *jobCreateCmd) targets(spec *jobspec.Spec) error {
	t := &spec.Targets
	t.IDs, t.Groups, t.Where = append(t.IDs, c.Device...), append(t.Groups, c.Group...), cmp.Or(c.Where, t.Where)
	spec.Continuous = spec.Continuous || c.Continuous
	if c.FailedOf != "" {
		spec.After = &jobspec.After{Job: c.FailedOf, Failed: true}
	}
	if c.DevicesFrom == "" {
		return nil
	}
	list, err := flagvalue.ReadAll(c.DevicesFrom)
	t.IDs = append(t.IDs, strings.Fields(string(bom.UTF8(list)))...)
	return err
}

func (c *jobCreateCmd) pace(spec *jobspec.Spec) (err error) {
	spec.Rate.PerMinute = cmp.Or(c.Rate, spec.Rate.PerMinute)
	for _, text := range c.Stage {
		var stage jobspec.Stage
		if percent, ok := strings.CutSuffix(text, "%"); ok {
			stage.Percent, err = strconv.ParseFloat(percent, 64)
		} else {
			stage.Devices, err = strconv.Atoi(text)
		}
		if err != nil {
			return fmt.Errorf("invalid --stage %q: use a number of devices or a percentage, as in --stage 5,10%%", text)
		}
		spec.Stages = append(spec.Stages, stage)
	}
	return nil
}

// awsWord is a word of a flag as AWS writes it.
func awsWord(s string) string { return strings.ToUpper(strings.ReplaceAll(s, "-", "_")) }

func (c *jobCreateCmd) schedule(s *jobspec.Schedule, now time.Time) error {
	s.TimeZone, s.AtEnd = cmp.Or(c.TimeZone, s.TimeZone), cmp.Or(awsWord(c.AtEnd), s.AtEnd)
	zone, err := time.LoadLocation(s.TimeZone)
	if err != nil {
		return fmt.Errorf("invalid --tz %q: use a time zone name such as Europe/Berlin", s.TimeZone)
	}
	for into, text := range map[*time.Time]string{&s.Start: c.Start, &s.End: c.End} {
		if text != "" {
			if *into, err = flagvalue.ParseFutureTime(text, now, zone); err != nil {
				return err
			}
		}
	}
	for _, text := range c.Window {
		at := strings.LastIndexByte(text, '/')
		length, err := duration.Parse(text[at+1:])
		if at < 0 || err != nil || length%time.Minute != 0 {
			return fmt.Errorf("invalid --window %q: add a slash and a duration in whole minutes, as in '0 3 * * MON-FRI/2h'", text)
		}
		s.Windows = append(s.Windows, jobspec.Window{Start: text[:at], Minutes: int(length / time.Minute)})
	}
	return nil
}

func (c *jobCreateCmd) failures(spec *jobspec.Spec) error {
	if c.Retries != 0 {
		spec.Retries = jobspec.Retries{All: c.Retries}
	}
	switch d, err := duration.Parse(c.Timeout); {
	case c.Timeout == "never":
		spec.TimeoutSeconds = -1
	case err == nil && d >= time.Second:
		spec.TimeoutSeconds = int64(d / time.Second)
	case c.Timeout != "":
		return fmt.Errorf("invalid --timeout %q: use a duration of at least 1s, such as 90s, 30m or 2d, or never", c.Timeout)
	}
	for _, text := range c.Abort {
		kind, rest, ok := strings.Cut(text, ":")
		if !ok {
			kind, rest = "all", text
		}
		percent, executed, _ := strings.Cut(rest, "%/")
		p, errPercent := strconv.ParseFloat(percent, 64)
		n, errExecuted := strconv.Atoi(executed)
		if errPercent != nil || errExecuted != nil {
			return fmt.Errorf("invalid --abort %q: use a percentage and a minimum number of finished executions, as in 10%%/100 or failed:10%%/100", text)
		}
		spec.Abort = append(spec.Abort, jobspec.Abort{Failure: awsWord(kind), Percent: p, Executed: n})
	}
	if c.Confirm != "" {
		attribute, value, _ := strings.Cut(c.Confirm, "=")
		spec.Confirm = &jobspec.Confirm{Attribute: strings.TrimPrefix(attribute, "attributes."), Value: value}
	}
	return nil
}
