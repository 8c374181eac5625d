package state

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/shard/device"
)

// Summary is an execution in the lists of AWS IoT Core. Its times are seconds.
type Summary struct {
	JobID           string `json:"jobId"`
	QueuedAt        int64  `json:"queuedAt"`
	StartedAt       int64  `json:"startedAt,omitempty"`
	LastUpdatedAt   int64  `json:"lastUpdatedAt"`
	VersionNumber   int64  `json:"versionNumber"`
	ExecutionNumber int    `json:"executionNumber"`
}

// Description is the whole of one.
type Description struct {
	Summary
	ThingName     string          `json:"thingName,omitempty"`
	Status        Status          `json:"status"`
	StatusDetails json.RawMessage `json:"statusDetails,omitempty"`
	SecondsLeft   *int64          `json:"approximateSecondsBeforeTimedOut,omitempty"`
	JobDocument   json.RawMessage `json:"jobDocument,omitempty"`
}

// Summary is the execution in a list for its device.
func (e *Execution) Summary() Summary {
	return Summary{e.Job, e.QueuedAt / 1e6, e.StartedAt / 1e6, e.UpdatedAt / 1e6, e.Version, e.Number}
}

// Describe is the execution for its device, at a time in microseconds.
func (e *Execution) Describe(now int64, document []byte) *Description {
	d := &Description{Summary: e.Summary(), ThingName: e.Device, Status: e.Status.ForDevice(), StatusDetails: e.Details, JobDocument: document}
	if e.Status == InProgress && e.TimesOutAt != 0 {
		d.SecondsLeft = new(max(0, e.TimesOutAt-now) / 1e6)
	}
	return d
}

// marshal leaves the & of URLs as it is: the parsers of small devices do not read escapes.
func marshal(v any) ([]byte, error) {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	err := enc.Encode(v)
	return bytes.TrimSuffix(b.Bytes(), []byte("\n")), err
}

// listedMax executions are in a notice, as with AWS IoT Core.
const listedMax = 10

// put is store for a change that may concern the device, which is told. e may be nil.
func (s *State) put(at device.At, old, e *execution) {
	was, is := old.status.pending(), e != nil && e.status.pending()
	if was || is {
		before := s.offered(old.device, old.job.Namespace, 1)
		s.store(old, e)
		s.tellQueue(at, old, before, was != is || e.number != old.number)
	} else {
		s.store(old, e)
	}
	if e != nil && e.status.Ended() && e.queued != 0 {
		s.announce(at, e)
	}
}

// tellQueue tells the device of an execution what it has to do now: the list if that has other members, and the next job if that is
// another one than before. A rollout does that for every device on every replica, so it is written without reflection; ids need no escapes.
func (s *State) tellQueue(at device.At, of *execution, before []*execution, members bool) {
	suffix := ""
	if of.job.Namespace != "" {
		suffix = "-namespace-" + of.job.Namespace
	}
	now := s.offered(of.device, of.job.Namespace, listedMax)
	if members {
		s.notify(at, device.Notice{Topic: "$aws/things/" + of.device + "/jobs/notify" + suffix, Payload: listNotice(at.Now, now)})
	}
	if len(now) == 0 || len(before) == 0 || now[0].job != before[0].job || now[0].number != before[0].number {
		s.notify(at, device.Notice{Topic: "$aws/things/" + of.device + "/jobs/notify-next" + suffix, Payload: nextNotice(at.Now, now)})
	}
}

// summaryBytes is about what a Summary takes in JSON.
const summaryBytes = 160

func appendNumber(b []byte, before string, n int64) []byte {
	return strconv.AppendInt(append(b, before...), n, 10)
}

// appendSummary writes a Summary without its closing brace.
func (e *execution) appendSummary(b []byte) []byte {
	b = appendNumber(append(append(b, `{"jobId":"`...), e.job.ID...), `","queuedAt":`, e.queued/1e6)
	if e.started != 0 {
		b = appendNumber(b, `,"startedAt":`, e.started/1e6)
	}
	b = appendNumber(appendNumber(b, `,"lastUpdatedAt":`, e.updated/1e6), `,"versionNumber":`, int64(e.version))
	return appendNumber(b, `,"executionNumber":`, int64(e.number))
}

func listNotice(now int64, queue []*execution) []byte {
	b := append(appendNumber(make([]byte, 0, 40+summaryBytes*len(queue)), `{"timestamp":`, now/1e6), `,"jobs":{`...)
	for i, e := range queue {
		if i > 0 {
			b = append(b, ',')
		}
		if i == 0 || queue[i-1].status != e.status {
			b = append(append(append(b, '"'), e.status.String()...), `":[`...)
		}
		if b = append(e.appendSummary(b), '}'); i+1 == len(queue) || queue[i+1].status != e.status {
			b = append(b, ']')
		}
	}
	return append(b, "}}"...)
}

// nextNotice has a Description of the first of a queue, with the document as its last member.
func nextNotice(now int64, queue []*execution) []byte {
	if len(queue) == 0 {
		return append(appendNumber(make([]byte, 0, 24), `{"timestamp":`, now/1e6), '}')
	}
	e := queue[0]
	b := appendNumber(make([]byte, 0, 64+summaryBytes+len(e.details)+len(e.job.Document)), `{"timestamp":`, now/1e6)
	b = append(append(append(e.appendSummary(append(b, `,"execution":`...)), `,"status":"`...), e.status.String()...), '"')
	if e.details != "" {
		b = append(append(b, `,"statusDetails":`...), e.details...)
	}
	if e.deadline != 0 {
		b = appendNumber(b, `,"approximateSecondsBeforeTimedOut":`, max(0, e.deadline-now)/1e6)
	}
	return append(append(append(b, `,"jobDocument":`...), e.job.Document...), "}}"...)
}

// announce tells applications that an attempt has ended.
func (s *State) announce(at device.At, e *execution) {
	operation := strings.ToLower(e.status.String())
	payload, _ := marshal(struct { // details have been checked
		EventType     string          `json:"eventType"`
		EventID       string          `json:"eventId"`
		Timestamp     int64           `json:"timestamp"`
		Operation     string          `json:"operation"`
		JobID         string          `json:"jobId"`
		ThingARN      string          `json:"thingArn"`
		Status        Status          `json:"status"`
		StatusDetails json.RawMessage `json:"statusDetails,omitempty"`
	}{
		"JOB_EXECUTION", strconv.FormatUint(e.job.number, 10) + "/" + e.device + "/" + strconv.Itoa(int(e.number)), at.Now / 1e6, operation,
		e.job.ID, "arn:aws:iot:::thing/" + e.device, e.status, json.RawMessage(e.details),
	})
	s.notify(at, device.Notice{Topic: "$aws/events/jobExecution/" + e.job.ID + "/" + operation, Payload: payload})
}
