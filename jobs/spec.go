package jobs

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/sluice-iot/sluice/device"
	executions "github.com/sluice-iot/sluice/device/jobs"
	"github.com/sluice-iot/sluice/device/targets"
)

// Limits of a job. That of the document is AWS IoT Core's, which devices have their buffers for.
const (
	DocumentBytesMax = 32 << 10
	textBytesMax     = 2048 // of a description or a reason
	listMax          = 32   // stages, windows or criteria
	retriesMax       = 10
	timeoutMax       = 366 * 24 * 3600
	rateMax          = 100_000_000
)

// These are defined where shards use them.
type (
	// After selects devices by what they did with another job.
	After = executions.After
	// Confirm makes success depend on an attribute.
	Confirm = executions.Confirm
	// Retries is how often an execution is queued again.
	Retries = executions.Retries
)

// Spec is what an operator says of a job.
type Spec struct {
	ID             string          `json:"id" doc:"1 to 64 of A-Z a-z 0-9 _ -"`
	Description    string          `json:"description,omitempty"`
	Targets        targets.Set     `json:"targets,omitzero" required:"false"`
	After          *After          `json:"after,omitempty" doc:"in place of targets: devices of another job"`
	Continuous     bool            `json:"continuous,omitempty" doc:"it also reaches devices that become targets later, and does not complete by itself"`
	Document       json.RawMessage `json:"document,omitempty" doc:"the JSON object that devices get, at most 32 KiB; lists leave it out"`
	Namespace      string          `json:"namespace,omitempty" doc:"a queue of its own on each device, for one agent"`
	Rate           Rate            `json:"rate,omitzero" required:"false"`
	Stages         []Stage         `json:"stages,omitempty" doc:"the rollout holds at each until it is advanced"`
	Schedule       Schedule        `json:"schedule,omitzero" required:"false"`
	Abort          []Abort         `json:"abort,omitempty"`
	Retries        Retries         `json:"retries,omitzero" required:"false"`
	TimeoutSeconds int64           `json:"timeout_seconds,omitempty" doc:"from the start of an execution; 0: 24 hours from the last word of the device; -1: never"`
	Confirm        *Confirm        `json:"confirm,omitempty" doc:"an execution has succeeded only when the device reports this attribute with this value"`
	Owner          string          `json:"owner,omitempty" doc:"the feature or program that drives the job"`
}

// Rate is how many devices get the job in a minute. The zero value is all at once.
type Rate struct {
	PerMinute int `json:"per_minute,omitempty" doc:"0: no limit"`
	// It begins at Base, and is multiplied by Factor whenever as many more devices have been notified, or have succeeded.
	Base           int     `json:"base,omitempty" doc:"the rate at first, if it is to grow"`
	Factor         float64 `json:"factor,omitempty"`
	EveryNotified  int     `json:"every_notified,omitempty"`
	EverySucceeded int     `json:"every_succeeded,omitempty"`
}

// now is the rate after so many devices, 0 for no limit.
func (r *Rate) now(notified, succeeded int) float64 {
	if r.Base == 0 {
		return float64(r.PerMinute)
	}
	steps := 0
	if r.EveryNotified > 0 {
		steps = notified / r.EveryNotified
	}
	if r.EverySucceeded > 0 {
		steps = max(steps, succeeded/r.EverySucceeded)
	}
	most := float64(rateMax)
	if r.PerMinute > 0 {
		most = float64(r.PerMinute)
	}
	return min(most, float64(r.Base)*math.Pow(r.Factor, float64(steps)))
}

// Stage is how many devices have got the job when the rollout holds, counted from its beginning.
type Stage struct {
	Devices int     `json:"devices,omitempty"`
	Percent float64 `json:"percent,omitempty" doc:"of the targets, rounded up"`
}

func (s Stage) of(targets int) int {
	return max(s.Devices, int(math.Ceil(s.Percent*float64(targets)/100-1e-9))) // 7 % of 100 are not 7.000000000000001
}

// Abort cancels a job when too many executions have gone wrong.
type Abort struct {
	Failure  string  `json:"failure" enum:"FAILED,REJECTED,TIMED_OUT,ALL"`
	Percent  float64 `json:"percent" doc:"of the executions that have ended, after their retries"`
	Executed int     `json:"executed" doc:"how many must have ended before it counts"`
}

// met says how the criterion is met, "" if it is not.
func (a *Abort) met(c *executions.Counts) string {
	bad, what := c.Failed+c.Rejected+c.TimedOut, "FAILED, REJECTED or TIMED_OUT"
	if status, err := executions.ParseStatus(a.Failure); err == nil {
		bad, what = *c.Of(status), a.Failure
	}
	n := c.Executed()
	if bad == 0 || n < a.Executed || 100*float64(bad) < a.Percent*float64(n) {
		return ""
	}
	return fmt.Sprintf("aborted: %d of %d executions ended as %s, and the limit is %g %%", bad, n, what, a.Percent)
}

var name = regexp.MustCompile(`^[a-zA-Z0-9_-]{1,64}$`)

// problems collects what is wrong, so that the user learns of everything at once.
type problems []string

func (p *problems) unless(ok bool, format string, args ...any) {
	if !ok {
		*p = append(*p, fmt.Sprintf(format, args...))
	}
}

func (p *problems) add(err error) {
	if err != nil {
		kind := device.ErrInvalid.Error()
		*p = append(*p, strings.TrimSuffix(strings.TrimPrefix(err.Error(), kind+": "), ": "+kind))
	}
}

func (p problems) err() error {
	if len(p) == 0 {
		return nil
	}
	return fmt.Errorf("%s: %w", strings.Join(p, "; "), device.ErrInvalid)
}

// Check says all that is wrong with a job, and brings its document and its targets into their usual form.
func (s *Spec) Check() error {
	var p problems
	p.unless(name.MatchString(s.ID), "%.80q is no id of a job: use 1 to 64 of A-Z a-z 0-9 _ -", s.ID)
	p.unless(!slices.Contains([]string{"get", "start-next"}, s.ID) && !notice(s.ID), "a job cannot be called %s: devices have a topic of that name", s.ID)
	p.unless(s.Namespace == "" || name.MatchString(s.Namespace), "%.80q is no namespace: use 1 to 64 of A-Z a-z 0-9 _ -", s.Namespace)
	p.unless(s.Owner == "" || name.MatchString(s.Owner), "%.80q is no owner: use 1 to 64 of A-Z a-z 0-9 _ -", s.Owner)
	p.unless(len(s.Description) <= textBytesMax, "the description has %d bytes, the limit is %d", len(s.Description), textBytesMax)
	if s.After == nil {
		p.add(s.Targets.Check())
	} else {
		p.unless(s.Targets.Empty(), "a job for the devices of another one has no targets of its own")
	}
	s.checkDocument(&p)
	s.checkPace(&p)
	s.Schedule.check(&p)
	r := s.Retries
	p.unless(min(r.Failed, r.TimedOut, r.All) >= 0 && r.Failed+r.TimedOut+r.All <= retriesMax, "retries are 0 to %d, all together", retriesMax)
	p.unless(r.All == 0 || r.Failed+r.TimedOut == 0, "retries are for all failures, or for FAILED and TIMED_OUT: not both")
	p.unless(s.TimeoutSeconds >= -1 && s.TimeoutSeconds <= timeoutMax, "the timeout is %d s: use up to a year, or -1 for none", s.TimeoutSeconds)
	if c := s.Confirm; c != nil {
		p.unless(c.Attribute != "" && c.Value != "" && len(c.Attribute)+len(c.Value) <= textBytesMax, "confirm needs an attribute and its value")
	}
	return p.err()
}

func (s *Spec) checkDocument(p *problems) {
	var b bytes.Buffer
	switch err := json.Compact(&b, s.Document); {
	case len(s.Document) == 0:
		p.unless(false, "the job has no document")
	case err != nil:
		p.unless(false, "the document is no JSON: %v", err)
	default:
		s.Document = b.Bytes()
		p.unless(s.Document[0] == '{' && utf8.Valid(s.Document), "the document has to be a JSON object, in UTF-8")
		p.unless(b.Len() <= DocumentBytesMax, "the document has %d bytes without white space, the limit is %d: let it link to what is large", b.Len(), DocumentBytesMax)
	}
}

func (s *Spec) checkPace(p *problems) {
	s.Rate.check(p)
	p.unless(len(s.Stages) <= listMax && len(s.Abort) <= listMax, "a job has at most %d stages and as many criteria to abort", listMax)
	for i, stage := range s.Stages {
		p.unless((stage.Devices > 0) != (stage.Percent > 0) && stage.Devices >= 0 && stage.Percent >= 0 && stage.Percent <= 100, "stage %d needs a number of devices, or a percentage up to 100", i+1)
	}
	for _, a := range s.Abort {
		p.unless(slices.Contains([]string{"FAILED", "REJECTED", "TIMED_OUT", "ALL"}, a.Failure), "%.40q is no failure to abort on: use FAILED, REJECTED, TIMED_OUT or ALL", a.Failure)
		p.unless(a.Percent > 0 && a.Percent <= 100 && a.Executed >= 1, "a criterion to abort needs a percentage above 0 and up to 100, and at least 1 execution to count from")
	}
}

func (r *Rate) check(p *problems) {
	p.unless(r.PerMinute >= 0 && r.PerMinute <= rateMax, "the rate is %d a minute: use 1 to %d, or 0 for no limit", r.PerMinute, rateMax)
	if *r != (Rate{PerMinute: r.PerMinute}) {
		p.unless(r.Base > 0 && r.Base <= rateMax && r.Factor > 1 && r.Factor <= 100 && min(r.EveryNotified, r.EverySucceeded) >= 0 && max(r.EveryNotified, r.EverySucceeded) > 0,
			"a rate that grows needs a base, a factor above 1 and up to 100, and after how many notified or succeeded devices it grows")
	}
}
