package jobs

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/v1/jobspec"
	"github.com/sluice-iot/sluice/internal/lib/bom"
	"github.com/sluice-iot/sluice/shard/device"
)

// createJob is the request of that name to AWS IoT Core.
type createJob struct {
	JobID              string
	Targets            []string
	TargetSelection    string
	Document           json.RawMessage // a text with JSON in it; people also write the object
	DocumentSource     string
	DocumentParameters map[string]string
	JobTemplateArn     string
	Description        string
	NamespaceID        string
	TimeoutConfig      struct{ InProgressTimeoutInMinutes int64 }
	AbortConfig        struct {
		CriteriaList []struct {
			Action, FailureType       string
			MinNumberOfExecutedThings int
			ThresholdPercentage       float64
		}
	}
	JobExecutionsRolloutConfig struct {
		MaximumPerMinute int
		ExponentialRate  struct {
			BaseRatePerMinute    int
			IncrementFactor      float64
			RateIncreaseCriteria struct{ NumberOfNotifiedThings, NumberOfSucceededThings int }
		}
	}
	JobExecutionsRetryConfig struct {
		CriteriaList []struct {
			FailureType     string
			NumberOfRetries int
		}
	}
	SchedulingConfig struct {
		StartTime, EndTime, EndBehavior string
		MaintenanceWindows              []struct {
			StartTime         string
			DurationInMinutes int
		}
	}

	PresignedURLConfig, Tags, DestinationPackageVersions json.RawMessage // mean nothing here
}

// Parse reads a job in JSON: a [Spec], or what CreateJob of AWS IoT Core takes. A document that is not nil is used in place of
// that of the file. The notes name what has no meaning here. The job is not checked.
func Parse(file, document []byte) (s jobspec.Spec, notes []string, err error) {
	file = bom.UTF8(file)
	var members map[string]json.RawMessage
	if err := json.Unmarshal(file, &members); err != nil {
		return s, nil, unreadable(file, err)
	}
	if members["jobId"] == nil && !bytes.HasPrefix(members["targets"], []byte("[")) {
		err = strictly(file, &s)
		if document != nil {
			s.Document = document
		}
		return s, nil, err
	}
	var c createJob
	if err := strictly(file, &c); err != nil {
		return s, nil, err
	}
	for _, key := range []string{"presignedUrlConfig", "tags", "destinationPackageVersions"} {
		if members[key] != nil {
			notes = append(notes, key+" is not supported and was ignored")
		}
	}
	var p Problems
	s = c.spec(&p)
	s.Document = c.document(&p, document)
	return s, notes, p.Err()
}

func strictly(file []byte, into any) error {
	dec := json.NewDecoder(bytes.NewReader(file))
	dec.DisallowUnknownFields() // a criterion with a typing error must not be none
	if err := dec.Decode(into); err != nil {
		return unreadable(file, err)
	}
	return nil
}

func unreadable(file []byte, err error) error {
	text := strings.TrimPrefix(err.Error(), "json: ")
	if syntax := (*json.SyntaxError)(nil); errors.As(err, &syntax) {
		text = fmt.Sprintf("invalid JSON on line %d: %s", 1+bytes.Count(file[:min(int(syntax.Offset), len(file))], []byte("\n")), text)
	} else if kind := (*json.UnmarshalTypeError)(nil); errors.As(err, &kind) {
		text = fmt.Sprintf("%s cannot be a JSON %s", cmp.Or(kind.Field, "it"), kind.Value)
	}
	return fmt.Errorf("cannot parse job: %s: %w", text, device.ErrInvalid)
}

func (c *createJob) spec(p *Problems) jobspec.Spec {
	rollout, schedule := &c.JobExecutionsRolloutConfig, &c.SchedulingConfig
	grows := &rollout.ExponentialRate
	s := jobspec.Spec{
		ID: c.JobID, Description: c.Description, Namespace: c.NamespaceID, Continuous: c.TargetSelection == "CONTINUOUS",
		TimeoutSeconds: 60 * min(c.TimeoutConfig.InProgressTimeoutInMinutes, jobspec.TimeoutMax),
		Rate: jobspec.Rate{
			PerMinute: cmp.Or(rollout.MaximumPerMinute, 1000), // as there: the servers that devices load from may count on it
			Base:      grows.BaseRatePerMinute, Factor: grows.IncrementFactor,
			EveryNotified: grows.RateIncreaseCriteria.NumberOfNotifiedThings, EverySucceeded: grows.RateIncreaseCriteria.NumberOfSucceededThings,
		},
		Schedule: jobspec.Schedule{Start: awsTime(p, "startTime", schedule.StartTime), End: awsTime(p, "endTime", schedule.EndTime)},
	}
	p.Unless(slices.Contains([]string{"", "SNAPSHOT", "CONTINUOUS"}, c.TargetSelection), "targetSelection must be SNAPSHOT or CONTINUOUS, not %.40q", c.TargetSelection)
	for _, target := range c.Targets {
		p.Add(s.Targets.Add(target))
	}
	for _, a := range c.AbortConfig.CriteriaList {
		p.Unless(a.Action == "CANCEL", "the abort action must be CANCEL, not %.40q", a.Action)
		s.Abort = append(s.Abort, jobspec.Abort{Failure: a.FailureType, Percent: a.ThresholdPercentage, Executed: a.MinNumberOfExecutedThings})
	}
	for _, r := range c.JobExecutionsRetryConfig.CriteriaList {
		n := map[string]*int{"FAILED": &s.Retries.Failed, "TIMED_OUT": &s.Retries.TimedOut, "ALL": &s.Retries.All}[r.FailureType]
		if p.Unless(n != nil, "the retry failure type must be FAILED, TIMED_OUT or ALL, not %.40q", r.FailureType); n != nil {
			*n = r.NumberOfRetries
		}
	}
	if schedule.EndTime != "" {
		s.Schedule.AtEnd = schedule.EndBehavior
	}
	for _, w := range schedule.MaintenanceWindows {
		s.Schedule.Windows = append(s.Schedule.Windows, jobspec.Window{Start: w.StartTime, Minutes: w.DurationInMinutes})
	}
	return s
}

func awsTime(p *Problems, member, text string) time.Time {
	for _, layout := range []string{"2006-01-02T15:04", "2006-01-02T15:04:05", time.RFC3339} {
		if t, err := time.Parse(layout, text); err == nil {
			return t
		}
	}
	p.Unless(text == "", "invalid %s %.40q: use the form 2027-01-31T03:00, in UTC", member, text)
	return time.Time{}
}

var parameter = regexp.MustCompile(`\$\{aws:iot:parameter:([a-zA-Z0-9_-]+)\}`)

// document is the given one or that of the file, with its parameters filled in.
func (c *createJob) document(p *Problems, given []byte) []byte {
	text, inner := []byte(c.Document), ""
	if json.Unmarshal(text, &inner) == nil {
		text = []byte(inner)
	}
	if given != nil {
		text = given
	}
	if source := cmp.Or(c.DocumentSource, c.JobTemplateArn); len(text) == 0 && source != "" {
		p.Unless(false, "the document is stored in AWS (%.200s) and is not fetched: download it and pass it as document or with --document", source)
	}
	unused := maps.Clone(c.DocumentParameters)
	text = parameter.ReplaceAllFunc(text, func(match []byte) []byte {
		key := string(parameter.FindSubmatch(match)[1])
		value, ok := c.DocumentParameters[key]
		p.Unless(ok, "documentParameters has no %s, which the document uses", key)
		delete(unused, key)
		quoted, _ := marshal(value) // a text
		return quoted[1 : len(quoted)-1]
	})
	p.Unless(len(unused) == 0 || len(text) == 0, "the document does not use the documentParameters %s", strings.Join(slices.Sorted(maps.Keys(unused)), ", "))
	return text
}
