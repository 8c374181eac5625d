package jobspec

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	jobstate "github.com/sluice-iot/sluice/internal/features/jobs/state"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/targets"
)

// notice reports whether a level behind jobs/ is that of a notice.
func notice(level string) bool {
	level, _, _ = strings.Cut(level, "-namespace-")
	return level == "notify" || level == "notify-next"
}

// Limits of a job. That of the document is AWS IoT Core's, which devices have their buffers for.
const (
	DocumentBytesMax = 32 << 10
	TextBytesMax     = 2048 // of a description or a reason
	listMax          = 32   // stages, windows or criteria
	retriesMax       = 10
	TimeoutMax       = 366 * 24 * 3600
	rateMax          = 100_000_000
)

// These are defined where shards use them.
type (
	// After selects devices by what they did with another job.
	After = jobstate.After
	// Confirm makes success depend on an attribute.
	Confirm = jobstate.Confirm
	// Retries is how often an execution is queued again.
	Retries = jobstate.Retries
)

// Spec is what an operator says of a job.
type Spec struct {
	ID             string          `json:"id" doc:"1 to 64 characters from A-Z a-z 0-9 _ -"`
	Description    string          `json:"description,omitempty"`
	Targets        targets.Set     `json:"targets,omitzero" required:"false"`
	After          *After          `json:"after,omitempty" doc:"target the devices of another job, instead of targets"`
	Continuous     bool            `json:"continuous,omitempty" doc:"also run on devices that match later; the job never completes automatically"`
	Document       json.RawMessage `json:"document,omitempty" doc:"JSON object sent to devices, at most 32 KiB; omitted in lists"`
	Namespace      string          `json:"namespace,omitempty" doc:"separate queue on each device, for one agent"`
	Rate           Rate            `json:"rate,omitzero" required:"false"`
	Stages         []Stage         `json:"stages,omitempty" doc:"the rollout waits at each stage until it is advanced"`
	Schedule       Schedule        `json:"schedule,omitzero" required:"false"`
	Abort          []Abort         `json:"abort,omitempty"`
	Retries        Retries         `json:"retries,omitzero" required:"false"`
	TimeoutSeconds int64           `json:"timeout_seconds,omitempty" doc:"timeout from the start of an execution; 0: 24 hours after the device's last update; -1: no timeout"`
	Confirm        *Confirm        `json:"confirm,omitempty" doc:"an execution succeeds only once the device reports this attribute with this value"`
	Owner          string          `json:"owner,omitempty" doc:"feature or program that manages the job"`
}

// Rate is how many devices get the job in a minute. The zero value is all at once.
type Rate struct {
	PerMinute int `json:"per_minute,omitempty" doc:"0: no limit"`
	// It begins at Base, and is multiplied by Factor whenever as many more devices have been notified, or have succeeded.
	Base           int     `json:"base,omitempty" doc:"initial rate of an exponential rollout"`
	Factor         float64 `json:"factor,omitempty"`
	EveryNotified  int     `json:"every_notified,omitempty"`
	EverySucceeded int     `json:"every_succeeded,omitempty"`
}

// Now is the rate after so many devices, 0 for no limit.
func (r *Rate) Now(notified, succeeded int) float64 {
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
	Percent float64 `json:"percent,omitempty" doc:"percentage of the targets, rounded up"`
}

// Of returns the size of the stage for a job with the given number of targets.
func (s Stage) Of(targets int) int {
	return max(s.Devices, int(math.Ceil(s.Percent*float64(targets)/100-1e-9))) // 7 % of 100 are not 7.000000000000001
}

// Abort cancels a job when too many executions have gone wrong.
type Abort struct {
	Failure  string  `json:"failure" enum:"FAILED,REJECTED,TIMED_OUT,ALL"`
	Percent  float64 `json:"percent" doc:"percentage of finished executions, after retries"`
	Executed int     `json:"executed" doc:"minimum number of finished executions before the criterion applies"`
}

// Met says how the criterion is met, "" if it is not.
func (a *Abort) Met(c *jobstate.Counts) string {
	bad, what := c.Failed+c.Rejected+c.TimedOut, "FAILED, REJECTED or TIMED_OUT"
	if status, err := jobstate.ParseStatus(a.Failure); err == nil {
		bad, what = *c.Of(status), a.Failure
	}
	n := c.Executed()
	if bad == 0 || n < a.Executed || 100*float64(bad) < a.Percent*float64(n) {
		return ""
	}
	return fmt.Sprintf("aborted: %d of %d executions ended as %s, and the limit is %g %%", bad, n, what, a.Percent)
}

// NamePattern matches valid job IDs, namespaces and owners.
var NamePattern = regexp.MustCompile(`^[a-zA-Z0-9_-]{1,64}$`)

// Problems collects what is wrong, so that the user learns of everything at once.
type Problems []string

// Unless adds a message if ok is false.
func (p *Problems) Unless(ok bool, format string, args ...any) {
	if !ok {
		*p = append(*p, fmt.Sprintf(format, args...))
	}
}

// Add adds the message of err, if it is not nil.
func (p *Problems) Add(err error) {
	if err != nil {
		kind := device.ErrInvalid.Error()
		*p = append(*p, strings.TrimSuffix(strings.TrimPrefix(err.Error(), kind+": "), ": "+kind))
	}
}

// Err joins the messages into a device.ErrInvalid. It returns nil if there are none.
func (p Problems) Err() error {
	if len(p) == 0 {
		return nil
	}
	return fmt.Errorf("%s: %w", strings.Join(p, "; "), device.ErrInvalid)
}

// Check says all that is wrong with a job, and brings its document and its targets into their usual form.
func (s *Spec) Check() error {
	var p Problems
	p.Unless(NamePattern.MatchString(s.ID), "invalid job id %.80q: use 1 to 64 characters from A-Z a-z 0-9 _ -", s.ID)
	p.Unless(!slices.Contains([]string{"get", "start-next"}, s.ID) && !notice(s.ID), "job id %s is reserved: it is the name of a device topic", s.ID)
	p.Unless(s.Namespace == "" || NamePattern.MatchString(s.Namespace), "invalid namespace %.80q: use 1 to 64 characters from A-Z a-z 0-9 _ -", s.Namespace)
	p.Unless(s.Owner == "" || NamePattern.MatchString(s.Owner), "invalid owner %.80q: use 1 to 64 characters from A-Z a-z 0-9 _ -", s.Owner)
	p.Unless(len(s.Description) <= TextBytesMax, "the description is %d bytes, the limit is %d", len(s.Description), TextBytesMax)
	if s.After == nil {
		p.Add(s.Targets.Check())
	} else {
		p.Unless(s.Targets.Empty(), "a job that takes its devices from another job cannot also have targets")
	}
	s.checkDocument(&p)
	s.checkPace(&p)
	s.Schedule.Check(&p)
	r := s.Retries
	p.Unless(min(r.Failed, r.TimedOut, r.All) >= 0 && r.Failed+r.TimedOut+r.All <= retriesMax, "retries must total 0 to %d", retriesMax)
	p.Unless(r.All == 0 || r.Failed+r.TimedOut == 0, "set retries either for all failures or for FAILED and TIMED_OUT, not both")
	p.Unless(s.TimeoutSeconds >= -1 && s.TimeoutSeconds <= TimeoutMax, "invalid timeout %d s: use up to a year, or -1 for none", s.TimeoutSeconds)
	if c := s.Confirm; c != nil {
		p.Unless(c.Attribute != "" && c.Value != "" && len(c.Attribute)+len(c.Value) <= TextBytesMax, "confirm needs an attribute and its value")
	}
	return p.Err()
}

func (s *Spec) checkDocument(p *Problems) {
	var b bytes.Buffer
	switch err := json.Compact(&b, s.Document); {
	case len(s.Document) == 0:
		p.Unless(false, "the job has no document")
	case err != nil:
		p.Unless(false, "the document is not valid JSON: %v", err)
	default:
		s.Document = b.Bytes()
		p.Unless(s.Document[0] == '{' && utf8.Valid(s.Document), "the document must be a JSON object in UTF-8")
		p.Unless(b.Len() <= DocumentBytesMax, "the document is %d bytes without white space, the limit is %d: link to large content instead", b.Len(), DocumentBytesMax)
	}
}

func (s *Spec) checkPace(p *Problems) {
	s.Rate.Check(p)
	p.Unless(len(s.Stages) <= listMax && len(s.Abort) <= listMax, "a job can have at most %d stages and the same number of abort criteria", listMax)
	for i, stage := range s.Stages {
		p.Unless((stage.Devices > 0) != (stage.Percent > 0) && stage.Devices >= 0 && stage.Percent >= 0 && stage.Percent <= 100, "stage %d needs a number of devices, or a percentage up to 100", i+1)
	}
	for _, a := range s.Abort {
		p.Unless(slices.Contains([]string{"FAILED", "REJECTED", "TIMED_OUT", "ALL"}, a.Failure), "invalid abort failure type %.40q: use FAILED, REJECTED, TIMED_OUT or ALL", a.Failure)
		p.Unless(a.Percent > 0 && a.Percent <= 100 && a.Executed >= 1, "an abort criterion needs a percentage above 0 and up to 100, and a minimum of at least 1 execution")
	}
}

// Check adds the validation errors of the rate to p.
func (r *Rate) Check(p *Problems) {
	p.Unless(r.PerMinute >= 0 && r.PerMinute <= rateMax, "invalid rate %d per minute: use 1 to %d, or 0 for no limit", r.PerMinute, rateMax)
	if *r != (Rate{PerMinute: r.PerMinute}) {
		p.Unless(r.Base > 0 && r.Base <= rateMax && r.Factor > 1 && r.Factor <= 100 && min(r.EveryNotified, r.EverySucceeded) >= 0 && max(r.EveryNotified, r.EverySucceeded) > 0,
			"an exponential rate needs a base, a factor above 1 and up to 100, and the number of notified or succeeded devices per increase")
	}
}
