package jobs

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/sluice-iot/sluice/api/v1/jobspec"
	jobstate "github.com/sluice-iot/sluice/internal/features/jobs/state"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/targets"
)

// notice reports whether a level behind jobs/ is that of a notice.
func notice(level string) bool {
	level, _, _ = strings.Cut(level, "-namespace-")
	return level == "notify" || level == "notify-next"
}

const listMax = 32 // stages, windows or criteria

const retriesMax = 10

// abortReason says how the criterion is met, "" if it is not.
func abortReason(a *jobspec.Abort, c *jobspec.Counts) string {
	bad, what := c.Failed+c.Rejected+c.TimedOut, "FAILED, REJECTED or TIMED_OUT"
	if status, err := jobstate.ParseStatus(a.Failure); err == nil {
		bad, what = *status.In(c), a.Failure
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
func Check(s *jobspec.Spec) error {
	var p Problems
	p.Unless(NamePattern.MatchString(s.ID), "invalid job id %.80q: use 1 to 64 characters from A-Z a-z 0-9 _ -", s.ID)
	p.Unless(!slices.Contains([]string{"get", "start-next"}, s.ID) && !notice(s.ID), "job id %s is reserved: it is the name of a device topic", s.ID)
	p.Unless(s.Namespace == "" || NamePattern.MatchString(s.Namespace), "invalid namespace %.80q: use 1 to 64 characters from A-Z a-z 0-9 _ -", s.Namespace)
	p.Unless(s.Owner == "" || NamePattern.MatchString(s.Owner), "invalid owner %.80q: use 1 to 64 characters from A-Z a-z 0-9 _ -", s.Owner)
	p.Unless(len(s.Description) <= jobspec.TextBytesMax, "the description is %d bytes, the limit is %d", len(s.Description), jobspec.TextBytesMax)
	if s.After == nil {
		p.Add(targets.Check(&s.Targets))
	} else {
		p.Unless(s.Targets.Empty(), "a job that takes its devices from another job cannot also have targets")
	}
	checkDocument(s, &p)
	checkPace(s, &p)
	checkSchedule(&s.Schedule, &p)
	r := s.Retries
	p.Unless(min(r.Failed, r.TimedOut, r.All) >= 0 && r.Failed+r.TimedOut+r.All <= retriesMax, "retries must total 0 to %d", retriesMax)
	p.Unless(r.All == 0 || r.Failed+r.TimedOut == 0, "set retries either for all failures or for FAILED and TIMED_OUT, not both")
	p.Unless(s.TimeoutSeconds >= -1 && s.TimeoutSeconds <= jobspec.TimeoutMax, "invalid timeout %d s: use up to a year, or -1 for none", s.TimeoutSeconds)
	if c := s.Confirm; c != nil {
		p.Unless(c.Attribute != "" && c.Value != "" && len(c.Attribute)+len(c.Value) <= jobspec.TextBytesMax, "confirm needs an attribute and its value")
	}
	return p.Err()
}

func checkDocument(s *jobspec.Spec, p *Problems) {
	var b bytes.Buffer
	switch err := json.Compact(&b, s.Document); {
	case len(s.Document) == 0:
		p.Unless(false, "the job has no document")
	case err != nil:
		p.Unless(false, "the document is not valid JSON: %v", err)
	default:
		s.Document = b.Bytes()
		p.Unless(s.Document[0] == '{' && utf8.Valid(s.Document), "the document must be a JSON object in UTF-8")
		p.Unless(b.Len() <= jobspec.DocumentBytesMax, "the document is %d bytes without white space, the limit is %d: link to large content instead", b.Len(), jobspec.DocumentBytesMax)
	}
}

func checkPace(s *jobspec.Spec, p *Problems) {
	checkRate(&s.Rate, p)
	p.Unless(len(s.Stages) <= listMax && len(s.Abort) <= listMax, "a job can have at most %d stages and the same number of abort criteria", listMax)
	for i, stage := range s.Stages {
		p.Unless((stage.Devices > 0) != (stage.Percent > 0) && stage.Devices >= 0 && stage.Percent >= 0 && stage.Percent <= 100, "stage %d needs a number of devices, or a percentage up to 100", i+1)
	}
	for _, a := range s.Abort {
		p.Unless(slices.Contains([]string{"FAILED", "REJECTED", "TIMED_OUT", "ALL"}, a.Failure), "invalid abort failure type %.40q: use FAILED, REJECTED, TIMED_OUT or ALL", a.Failure)
		p.Unless(a.Percent > 0 && a.Percent <= 100 && a.Executed >= 1, "an abort criterion needs a percentage above 0 and up to 100, and a minimum of at least 1 execution")
	}
}

// checkRate adds the validation errors of the rate to p.
func checkRate(r *jobspec.Rate, p *Problems) {
	p.Unless(r.PerMinute >= 0 && r.PerMinute <= jobspec.RateMax, "invalid rate %d per minute: use 1 to %d, or 0 for no limit", r.PerMinute, jobspec.RateMax)
	if *r != (jobspec.Rate{PerMinute: r.PerMinute}) {
		p.Unless(r.Base > 0 && r.Base <= jobspec.RateMax && r.Factor > 1 && r.Factor <= 100 && min(r.EveryNotified, r.EverySucceeded) >= 0 && max(r.EveryNotified, r.EverySucceeded) > 0,
			"an exponential rate needs a base, a factor above 1 and up to 100, and the number of notified or succeeded devices per increase")
	}
}
