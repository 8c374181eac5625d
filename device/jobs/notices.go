package jobs

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/device"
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

func (s *State) tell(at device.At, topic string, message any) {
	if b, err := marshal(message); err == nil { // documents and details have been checked
		s.notify(at, device.Notice{Topic: topic, Payload: b})
	}
}

// listedMax executions are in a notice, as with AWS IoT Core.
const listedMax = 10

// put is store for a change that may concern the device, which is told. e may be nil.
func (s *State) put(at device.At, old, e *execution) {
	was, is := old.status.pending(), e != nil && e.status.pending()
	if was || is {
		before := queue(s.queues, old.device, old.job.Namespace, 1)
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
// another one than before.
func (s *State) tellQueue(at device.At, of *execution, before []*execution, members bool) {
	prefix, suffix := "$aws/things/"+of.device+"/jobs/notify", ""
	if of.job.Namespace != "" {
		suffix = "-namespace-" + of.job.Namespace
	}
	now := queue(s.queues, of.device, of.job.Namespace, listedMax)
	if members {
		lists := map[string][]Summary{}
		for _, e := range now {
			x := e.public()
			lists[e.status.String()] = append(lists[e.status.String()], x.Summary())
		}
		s.tell(at, prefix+suffix, struct {
			Timestamp int64                `json:"timestamp"`
			Jobs      map[string][]Summary `json:"jobs"`
		}{at.Now / 1e6, lists})
	}
	if len(now) > 0 && len(before) > 0 && now[0].job == before[0].job && now[0].number == before[0].number {
		return
	}
	next := struct {
		Timestamp int64        `json:"timestamp"`
		Execution *Description `json:"execution,omitempty"`
	}{Timestamp: at.Now / 1e6}
	if len(now) > 0 {
		x := now[0].public()
		next.Execution = x.Describe(at.Now, []byte(now[0].job.Document))
		next.Execution.ThingName = ""
	}
	s.tell(at, prefix+"-next"+suffix, next)
}

// announce tells applications that an attempt has ended.
func (s *State) announce(at device.At, e *execution) {
	operation := strings.ToLower(e.status.String())
	s.tell(at, "$aws/events/jobExecution/"+e.job.ID+"/"+operation, struct {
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
}
