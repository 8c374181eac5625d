package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/internal/bom"
	"github.com/sluice-iot/sluice/internal/clock"
	"github.com/sluice-iot/sluice/jobs"
)

type jobCreateCmd struct {
	apiFlag
	ID          string `arg:"" optional:"" name:"job" help:"Id of the job, unless the file has it."`
	File        string `placeholder:"FILE" help:"The job in JSON, also as aws iot create-job --cli-input-json takes it; - is standard input. Flags add to it."`
	Document    string `placeholder:"JSON|FILE" help:"What devices get: a JSON object, or a file with one."`
	Description string `help:"For others to read."`

	Device      []string `group:"Devices" placeholder:"ID" help:"This device; may be repeated."`
	DevicesFrom string   `group:"Devices" placeholder:"FILE" help:"The devices in a file, one id a line."`
	Group       []string `group:"Devices" placeholder:"NAME" help:"The members of a group; may be repeated."`
	Where       string   `group:"Devices" placeholder:"EXPRESSION" help:"Those that an expression selects, as in sluice device list."`
	FailedOf    string   `group:"Devices" placeholder:"JOB" help:"Those on which another job has failed or timed out."`
	Continuous  bool     `group:"Devices" help:"Also those that become targets later."`
	Namespace   string   `group:"Devices" help:"Put it into a queue of its own on each device, for one agent."`

	Rate     int      `group:"Pace" placeholder:"N" help:"Devices a minute; default: all at once."`
	Stage    []string `group:"Pace" placeholder:"N|P%" help:"Hold after so many devices until sluice job advance: --stage 5,10%."`
	Start    string   `group:"Pace" placeholder:"TIME" help:"Not before this time, or so long from now: 2027-01-31T03:00, 2h."`
	End      string   `group:"Pace" placeholder:"TIME" help:"No device gets it after this time, or so long from now."`
	AtEnd    string   `group:"Pace" placeholder:"WHAT" help:"stop-rollout (default), cancel what is queued too, or force-cancel what is in progress."`
	Window   []string `group:"Pace" sep:"none" placeholder:"CRON/LENGTH" help:"Devices see it only in this window, such as '0 3 * * MON-FRI/2h'; may be repeated."`
	TimeZone string   `group:"Pace" name:"tz" placeholder:"ZONE" help:"Of the windows, and of times without a zone; default: UTC."`

	Timeout string   `group:"Failures" placeholder:"TIME" help:"From the start on a device, or never; default: 24h after its last word."`
	Retries int      `group:"Failures" placeholder:"N" help:"Queue it again so often where it has failed or timed out."`
	Abort   []string `group:"Failures" placeholder:"[KIND:]P%/N" help:"Cancel when P % of at least N ended executions went wrong: 10%/100, or failed:, rejected:, timed-out: before it."`
	Confirm string   `group:"Failures" placeholder:"ATTRIBUTE=VALUE" help:"Success counts only when the device reports this, such as firmware_version=1.2.0."`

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
	if err := spec.Check(); err != nil {
		return err
	}
	return c.with(func(cl *client.Client) error {
		j, err := cl.CreateJob(ctx, spec)
		if err != nil {
			return err
		}
		return c.report(ctx, cl, &j)
	})
}

// read begins a job with its file and its document.
func (c *jobCreateCmd) read() (spec jobs.Spec, err error) {
	if text := strings.TrimSpace(c.Document); strings.HasPrefix(text, "{") {
		spec.Document = []byte(text)
	} else if text != "" {
		if spec.Document, err = readAll(strings.TrimPrefix(c.Document, "file://")); err != nil {
			return spec, fmt.Errorf("--document is a JSON object or a file: %w", err)
		}
		spec.Document = bom.UTF8(spec.Document)
	}
	if c.File == "" {
		return spec, nil
	}
	file, err := readAll(strings.TrimPrefix(c.File, "file://"))
	if err != nil {
		return spec, err
	}
	spec, notes, err := jobs.Parse(file, spec.Document)
	for _, note := range notes {
		fmt.Fprintln(stderr, "note:", note)
	}
	return spec, err
}

func (c *jobCreateCmd) targets(spec *jobs.Spec) error {
	t := &spec.Targets
	t.IDs, t.Groups, t.Where = append(t.IDs, c.Device...), append(t.Groups, c.Group...), cmp.Or(c.Where, t.Where)
	spec.Continuous = spec.Continuous || c.Continuous
	if c.FailedOf != "" {
		spec.After = &jobs.After{Job: c.FailedOf, Failed: true}
	}
	if c.DevicesFrom == "" {
		return nil
	}
	list, err := readAll(c.DevicesFrom)
	t.IDs = append(t.IDs, strings.Fields(string(bom.UTF8(list)))...)
	return err
}

func (c *jobCreateCmd) pace(spec *jobs.Spec) (err error) {
	spec.Rate.PerMinute = cmp.Or(c.Rate, spec.Rate.PerMinute)
	for _, text := range c.Stage {
		var stage jobs.Stage
		if percent, ok := strings.CutSuffix(text, "%"); ok {
			stage.Percent, err = strconv.ParseFloat(percent, 64)
		} else {
			stage.Devices, err = strconv.Atoi(text)
		}
		if err != nil {
			return fmt.Errorf("--stage %q is neither a number of devices nor a percentage, as in --stage 5,10%%", text)
		}
		spec.Stages = append(spec.Stages, stage)
	}
	return nil
}

// awsWord is a word of a flag as AWS writes it.
func awsWord(s string) string { return strings.ToUpper(strings.ReplaceAll(s, "-", "_")) }

func (c *jobCreateCmd) schedule(s *jobs.Schedule, now time.Time) error {
	s.TimeZone, s.AtEnd = cmp.Or(c.TimeZone, s.TimeZone), cmp.Or(awsWord(c.AtEnd), s.AtEnd)
	zone, err := time.LoadLocation(s.TimeZone)
	if err != nil {
		return fmt.Errorf("--tz %q is no time zone: use a name such as Europe/Berlin", s.TimeZone)
	}
	for into, text := range map[*time.Time]string{&s.Start: c.Start, &s.End: c.End} {
		if d, err := clock.ParseDuration(text); err == nil {
			*into = now.Add(d).UTC()
		} else if text != "" {
			if *into, err = parseTimeIn(text, now, zone); err != nil {
				return fmt.Errorf("%q is not a time: use 2027-01-31T03:00, RFC 3339, or 2h for so long from now", text)
			}
		}
	}
	for _, text := range c.Window {
		at := strings.LastIndexByte(text, '/')
		length, err := clock.ParseDuration(text[at+1:])
		if at < 0 || err != nil || length%time.Minute != 0 {
			return fmt.Errorf("--window %q needs its length in whole minutes behind a slash, as in '0 3 * * MON-FRI/2h'", text)
		}
		s.Windows = append(s.Windows, jobs.Window{Start: text[:at], Minutes: int(length / time.Minute)})
	}
	return nil
}

func (c *jobCreateCmd) failures(spec *jobs.Spec) error {
	if c.Retries != 0 {
		spec.Retries = jobs.Retries{All: c.Retries}
	}
	switch d, err := clock.ParseDuration(c.Timeout); {
	case c.Timeout == "never":
		spec.TimeoutSeconds = -1
	case err == nil && d >= time.Second:
		spec.TimeoutSeconds = int64(d / time.Second)
	case c.Timeout != "":
		return fmt.Errorf("--timeout %q is no length of time of a second or more: use 90s, 30m, 2d or never", c.Timeout)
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
			return fmt.Errorf("--abort %q needs a percentage, and how many executions must have ended before it counts: 10%%/100, or failed:10%%/100", text)
		}
		spec.Abort = append(spec.Abort, jobs.Abort{Failure: awsWord(kind), Percent: p, Executed: n})
	}
	if c.Confirm != "" {
		attribute, value, _ := strings.Cut(c.Confirm, "=")
		spec.Confirm = &jobs.Confirm{Attribute: strings.TrimPrefix(attribute, "attributes."), Value: value}
	}
	return nil
}
