package jobs

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strconv"
	"unicode/utf8"

	"github.com/cespare/xxhash/v2"

	jobstate "github.com/sluice-iot/sluice/internal/features/jobs/state"
	"github.com/sluice-iot/sluice/telemetry"
)

// Ask does what a device wants. What it has done wrong is in the answer; after an error the outcome is not known.
func (s *Service) Ask(ctx context.Context, r jobstate.Request) (jobstate.Answer, error) {
	if s.Permit != nil {
		if err := s.Permit(); err != nil {
			return jobstate.Answer{}, err
		}
	}
	switch {
	case !telemetry.ValidDeviceID(r.Device):
		return jobstate.Refuse(jobstate.InvalidRequest, "invalid thing name %.140q", r.Device), nil
	case (r.Op == jobstate.Describe || r.Op == jobstate.Update) && r.Job != jobstate.Next && !NamePattern.MatchString(r.Job):
		return jobstate.Refuse(jobstate.InvalidRequest, "invalid jobId %.80q: use 1 to 64 characters from A-Z a-z 0-9 _ -, or $next to read the next job", r.Job), nil
	}
	if a := r.Check(); a.Refusal != nil {
		return a, nil
	}
	shard, err := s.shardOf(r.Device)
	if err != nil {
		return jobstate.Answer{}, err
	}
	var a jobstate.Answer
	if r.Changes() {
		r.Nonce = rand.Uint64()
		a, err = decode[jobstate.Answer](s.shards.Call(ctx, shard, r.Encode()))
	} else {
		a, err = decode[jobstate.Answer](s.shards.Query(ctx, shard, jobstate.Kind, r.Encode()))
	}
	if s.Expand != nil && bytes.Contains(a.Document, placeholder) {
		a.Document = s.Expand(r.Device, a.Document)
	}
	return a, err
}

// placeholder begins what Expand replaces.
var placeholder = []byte("${")

// Call is a request of a device as AWS IoT Core has it.
type Call struct {
	Op                     jobstate.Op
	Device, Job, Namespace string
	Payload                []byte
	Again                  bool // the device says that it has sent it before
}

// Reply is the answer to a Call. With a Code it is a refusal.
type Reply struct {
	Code           string                `json:"code,omitempty"`
	Message        string                `json:"message,omitempty"`
	ClientToken    string                `json:"clientToken,omitempty"`
	Timestamp      int64                 `json:"timestamp"`
	InProgressJobs []jobstate.Summary    `json:"inProgressJobs,omitzero"`
	QueuedJobs     []jobstate.Summary    `json:"queuedJobs,omitzero"`
	Execution      *jobstate.Description `json:"execution,omitempty"`
	ExecutionState *ExecutionState       `json:"executionState,omitempty"`
	JobDocument    json.RawMessage       `json:"jobDocument,omitempty"`
}

// ExecutionState is what an update changes.
type ExecutionState struct {
	Status        jobstate.Status `json:"status"`
	StatusDetails json.RawMessage `json:"statusDetails,omitempty"`
	VersionNumber int64           `json:"versionNumber"`
}

func stateOf(e *jobstate.Execution) *ExecutionState {
	if e == nil {
		return nil
	}
	return &ExecutionState{e.Status.ForDevice(), e.Details, e.Version}
}

const (
	// PayloadBytesMax bounds a call. Ten details of the greatest length fit, whatever their characters.
	PayloadBytesMax = 160 << 10
	tokenMax        = 64
	// uniqueToken is the length from which a clientToken is taken for that of one request, as a UUID is. Small devices have one for all.
	uniqueToken = 32
)

// members is a payload. Those that are not known are ignored, null is nothing, and numbers and truth values may be texts: every SDK
// adds or leaves out something.
type members struct {
	raw   map[string]json.RawMessage
	wrong Problems
}

func (m *members) text(name string) string {
	raw, text := m.raw[name], ""
	if len(raw) > 0 && json.Unmarshal(raw, &text) != nil {
		return string(raw)
	}
	return text
}

func (m *members) number(name string) int64 {
	text := m.text(name)
	f, err := strconv.ParseFloat(cmp.Or(text, "0"), 64)
	m.wrong.Unless(err == nil && f >= -1 && f < 1<<31 && f == float64(int64(f)), "invalid %s %.40s: must be a non-negative integer", name, text)
	return int64(f)
}

func (m *members) flag(name string, usual bool) bool {
	text := m.text(name)
	m.wrong.Unless(text == "" || text == "true" || text == "false", "invalid %s %.40s: must be true or false", name, text)
	return text == "true" || text == "" && usual
}

// request reads the payload of a call.
func (c *Call) request() (r jobstate.Request, token string, withState bool, refusal *jobstate.Refusal) {
	var m members
	payload := bytes.Trim(c.Payload, " \t\r\n\x00") // programs in C send the end of their string along
	if len(payload) > PayloadBytesMax {
		return r, "", false, jobstate.Refuse(jobstate.InvalidRequest, "the payload is %d bytes, the limit is %d", len(payload), PayloadBytesMax).Refusal
	}
	if err := json.Unmarshal(payload, &m.raw); len(payload) > 0 && (err != nil || !utf8.Valid(payload)) {
		why := "invalid UTF-8"
		if _, ok := err.(*json.SyntaxError); ok { //nolint:errorlint // Unmarshal does not wrap it
			why = err.Error()
		} else if err != nil {
			why = "found another JSON type"
		}
		return r, "", false, jobstate.Refuse(jobstate.InvalidJSON, "the payload is not a JSON object: %s", why).Refusal
	}
	if token = m.text("clientToken"); utf8.RuneCountInString(token) > tokenMax {
		return r, "", false, jobstate.Refuse(jobstate.InvalidRequest, "clientToken is longer than %d characters", tokenMax).Refusal
	}
	r = jobstate.Request{Op: c.Op, Device: c.Device, Job: c.Job, Namespace: c.Namespace}
	if c.Op == jobstate.Describe || c.Op == jobstate.Update {
		r.Number, r.NoDocument = int(m.number("executionNumber")), !m.flag("includeJobDocument", c.Op == jobstate.Describe)
	}
	if r.Changes() {
		r.StepMinutes = m.number("stepTimeoutInMinutes")
		raw := m.raw["statusDetails"]
		m.wrong.Unless(raw == nil || json.Unmarshal(raw, &r.Details) == nil, `statusDetails must be an object with string values, such as {"progress":"40"}`)
	}
	if c.Op == jobstate.Update {
		r.Status, _ = jobstate.ParseStatus(m.text("status")) // Check says what it may be
		r.ExpectedVersion, withState = m.number("expectedVersion"), m.flag("includeJobExecutionState", false)
		r.Key, r.Token, r.Again = xxhash.Sum64(payload), token != "", c.Again || len(token) >= uniqueToken
	}
	if len(m.wrong) > 0 {
		refusal = &jobstate.Refusal{Code: jobstate.InvalidRequest, Message: m.wrong[0]}
	}
	return r, token, withState, refusal
}

// Answer is Ask in the words of AWS IoT Core. After an error the reply is the refusal that says so.
func (s *Service) Answer(ctx context.Context, c *Call) (*Reply, error) {
	r, token, withState, refusal := c.request()
	a, err := jobstate.Answer{Refusal: refusal}, error(nil)
	if refusal == nil {
		if a, err = s.Ask(ctx, r); err != nil {
			a = jobstate.Refuse(jobstate.InternalError, "%v: retry the request", err)
		}
	}
	now := s.now()
	out := &Reply{ClientToken: token, Timestamp: now.Unix()}
	switch {
	case a.Refusal != nil:
		out.Code, out.Message, out.ExecutionState = a.Refusal.Code, a.Refusal.Message, stateOf(a.Execution)
	case c.Op == jobstate.Pending:
		out.InProgressJobs, out.QueuedJobs = []jobstate.Summary{}, []jobstate.Summary{}
		for i := range a.Pending {
			list := &out.QueuedJobs
			if a.Pending[i].Status == jobstate.InProgress {
				list = &out.InProgressJobs
			}
			*list = append(*list, a.Pending[i].Summary())
		}
	case c.Op == jobstate.Update:
		if out.JobDocument = a.Document; withState {
			out.ExecutionState = stateOf(a.Execution)
		}
	case a.Execution != nil:
		out.Execution = a.Execution.Describe(now.UnixMicro(), a.Document)
	}
	if err != nil {
		return out, fmt.Errorf("jobs of %s: %w", c.Device, err)
	}
	return out, nil
}
