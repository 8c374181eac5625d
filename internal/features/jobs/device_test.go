package jobs

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/v1/jobspec"
	"github.com/sluice-iot/sluice/api/v1/targetspec"
	jobstate "github.com/sluice-iot/sluice/internal/features/jobs/state"
)

const (
	pending, describe, startNext, update = jobstate.Pending, jobstate.Describe, jobstate.StartNext, jobstate.Update

	lamp = "d-0000"
	noon = "1799064000"
)

type counts = jobspec.Counts

func TestADeviceIsAnsweredAndToldAsByAWS(t *testing.T) {
	w := newWorld(t, 1)
	equal := func(got, want string) {
		t.Helper()
		if want = strings.ReplaceAll(want, "NOW", noon); got != want {
			t.Fatalf("got  %s\nwant %s", got, want)
		}
	}
	equal(w.call(pending, lamp, "", ""), `{"timestamp":NOW,"inProgressJobs":[],"queuedJobs":[]}`)
	equal(w.call(startNext, lamp, "", `{"clientToken":"t"}`), `{"clientToken":"t","timestamp":NOW}`)
	w.create(jobspec.Spec{ID: "a", Document: []byte(`{ "url": "http://h/?a=1&b=2", "n": 12345678901234567890 }`), TimeoutSeconds: 300})
	equal(string(w.notices[1].Payload), `{"timestamp":NOW,"execution":{"jobId":"a","queuedAt":NOW,"lastUpdatedAt":NOW,"versionNumber":1,"executionNumber":1,`+
		`"status":"QUEUED","jobDocument":{"url":"http://h/?a=1&b=2","n":12345678901234567890}}}`)
	w.hears("notify:Qa notify-next:a")
	w.create(jobspec.Spec{ID: "b"})
	w.hears("notify:QaQb")
	w.says("b", "IN_PROGRESS", lamp)
	w.hears("notify-next:b")
	w.create(jobspec.Spec{ID: "c"})
	w.hears("notify:IbQaQc")
	w.ok(w.Delete(t.Context(), "c", true))
	w.hears("notify:IbQa")
	w.says("b", "REJECTED", lamp)
	w.hears("notify:Qa notify-next:a")
	started := `{"timestamp":NOW,"execution":{"jobId":"a","queuedAt":NOW,"startedAt":NOW,"lastUpdatedAt":NOW,"versionNumber":2,"executionNumber":1,"thingName":"d-0000",` +
		`"status":"IN_PROGRESS","statusDetails":{"step":"1"},"approximateSecondsBeforeTimedOut":300,"jobDocument":{"url":"http://h/?a=1&b=2","n":12345678901234567890}}}`
	equal(w.call(startNext, lamp, "", `{"statusDetails":{"step":"1"}}`), started)
	equal(w.call(startNext, lamp, "", `{"statusDetails":{"step":"other"}}`), started) // after a reboot
	equal(w.call(describe, lamp, "$next", "{}\x00"), started)
	w.hears("")
	equal(w.call(update, lamp, "a", `{"status":"IN_PROGRESS","expectedVersion":"2","includeJobExecutionState":true,"thingName":"x","statusDetails":null}`),
		`{"timestamp":NOW,"executionState":{"status":"IN_PROGRESS","statusDetails":{"step":"1"},"versionNumber":3}}`)
	has(t, w.call(update, lamp, "a", `{"status":"SUCCEEDED","expectedVersion":2}`), `"code":"VersionMismatch"`, `"executionState":{"status":"IN_PROGRESS"`)
	equal(w.call(update, lamp, "a", `{"status":"SUCCEEDED","statusDetails":{}}`), `{"timestamp":NOW}`)
	equal(string(w.notices[0].Payload)+string(w.notices[1].Payload), `{"timestamp":NOW,"jobs":{}}{"timestamp":NOW}`)
	has(t, w.notices[2].Topic+string(w.notices[2].Payload), `$aws/events/jobExecution/a/succeeded{"eventType":"JOB_EXECUTION"`)
	has(t, w.call(update, lamp, "a", `{"status":"FAILED"}`), `"code":"InvalidStateTransition"`, `"executionState":{"status":"SUCCEEDED","versionNumber":4}`)
}

func TestBadRequestsAreRefusedWithTheirCause(t *testing.T) {
	w := newWorld(t, 1)
	w.create(jobspec.Spec{ID: "a"})
	for _, c := range []struct{ job, payload, code, cause string }{
		{"a", `{"status":`, "InvalidJson", "unexpected end"},
		{"a", `[]`, "InvalidJson", "another JSON type"},
		{"a", "{\"status\":\"\xff\"}", "InvalidJson", "UTF-8"},
		{"a", `{"clientToken":"t"}`, "InvalidRequest", `"clientToken":"t"`},
		{"a", `{"status":"succeeded"}`, "InvalidRequest", "SUCCEEDED"},
		{"a", `{"status":"CANCELED"}`, "InvalidRequest", "status has to be"},
		{"a", `{"status":"FAILED","statusDetails":{"n":1}}`, "InvalidRequest", "object with string values"},
		{"a", `{"status":"FAILED","statusDetails":{"log":"` + strings.Repeat("x", 1025) + `"}}`, "InvalidRequest", "1025 characters, the limit is 1024"},
		{"a", `{"status":"FAILED","stepTimeoutInMinutes":10081}`, "InvalidRequest", "10080"},
		{"a", `{"status":"FAILED","expectedVersion":"x"}`, "InvalidRequest", "expectedVersion"},
		{"a", `{"status":"FAILED","clientToken":"` + strings.Repeat("x", 65) + `"}`, "InvalidRequest", "64"},
		{"a", `{"status":"FAILED","executionNumber":7}`, "ResourceNotFound", "the latest is 1"},
		{"$next", `{"status":"FAILED"}`, "InvalidRequest", "start-next"},
		{"a.b", `{"status":"FAILED"}`, "InvalidRequest", "invalid jobId"},
		{"b", `{"status":"FAILED"}`, "ResourceNotFound", "has no job b"},
	} {
		has(t, w.call(update, lamp, c.job, c.payload), `"code":"`+c.code+`"`, c.cause)
	}
	has(t, w.call(update, "other", "a", `{"status":"FAILED"}`), "ResourceNotFound")
	w.is("a", InProgress, counts{Queued: 1})
}

func TestDamagedPayloadsAreAnswered(t *testing.T) {
	w, rnd := newWorld(t, 1), rand.New(rand.NewPCG(1, 2))
	w.create(jobspec.Spec{ID: "a"})
	good := `{"status":"IN_PROGRESS","statusDetails":{"a":"b"},"expectedVersion":0,"executionNumber":1,"includeJobDocument":true,"stepTimeoutInMinutes":5,"clientToken":"t"}`
	for range 3000 {
		b := []byte(good)
		b[rnd.IntN(len(b))] = "\"{}[]-.e09x\x00\xff"[rnd.IntN(13)]
		has(t, w.call(jobstate.Op(1+rnd.IntN(4)), lamp, "a", string(b)), `"timestamp"`)
	}
	w.restart()
}

func TestAnUpdateThatComesAgainIsAppliedOnce(t *testing.T) {
	w := newWorld(t, 1)
	w.create(jobspec.Spec{ID: "a", Retries: jobspec.Retries{Failed: 2}})
	twice := func(payload, want string) {
		t.Helper()
		for range 2 {
			has(t, w.call(update, lamp, "a", payload), want)
		}
	}
	const rest = `,"includeJobExecutionState":true,"clientToken":"0e5b4c1a-3c2f-4d0b-9a57-6f1d2e3c4b5a"}`
	twice(`{"status":"IN_PROGRESS"`+rest, `"versionNumber":2}`)
	twice(`{"status":"FAILED"`+rest, `{"status":"FAILED","versionNumber":3}`)
	has(t, w.call(describe, lamp, "a", ""), `"executionNumber":2`, `"status":"QUEUED"`)
	// A small device has one token for all it says: its second failure is one.
	w.call(update, lamp, "a", `{"status":"FAILED","clientToken":"lamp"}`)
	w.call(update, lamp, "a", `{"status":"FAILED","clientToken":"lamp"}`)
	w.pass(0)
	w.is("a", Completed, counts{Failed: 1})
	if got := w.call(update, lamp, "a", `{"status":"FAILED","clientToken":"lamp"}`); strings.Contains(got, "code") {
		t.Errorf("the last word again: %s", got)
	}
}

func TestTimers(t *testing.T) {
	w := newWorld(t, 1)
	left := func(job string, d time.Duration) {
		t.Helper()
		has(t, w.call(describe, lamp, job, ""), fmt.Sprintf(`"approximateSecondsBeforeTimedOut":%d,`, int(d.Seconds())))
	}
	w.create(jobspec.Spec{ID: "a", TimeoutSeconds: 20 * 60, Retries: jobspec.Retries{TimedOut: 1}})
	w.pass(time.Hour) // what is queued has no timer
	w.call(startNext, lamp, "", `{"stepTimeoutInMinutes":15}`)
	left("a", 15*time.Minute)
	w.pass(13 * time.Minute)
	w.call(update, lamp, "a", `{"status":"IN_PROGRESS","stepTimeoutInMinutes":9}`)
	left("a", 7*time.Minute) // a step does not outlast the job's timer
	w.restart()
	w.heard()
	w.pass(7 * time.Minute)
	w.hears("notify:Qa notify-next:a")
	has(t, w.call(update, lamp, "a", `{"status":"SUCCEEDED","executionNumber":1}`), "InvalidStateTransition", "job's timeout expired")
	w.call(startNext, lamp, "", `{"stepTimeoutInMinutes":1}`)
	w.pass(time.Minute)
	w.is("a", Completed, counts{TimedOut: 1})

	w.create(jobspec.Spec{ID: "forgotten"})
	w.create(jobspec.Spec{ID: "next", TimeoutSeconds: -1})
	w.call(startNext, lamp, "", "")
	w.holds("next", "1 queued behind job forgotten; longest wait on d-0000, where that job has been IN_PROGRESS since 2027-01-04T13:21:00Z, times out at 2027-01-05T13:21:00Z")
	w.pass(23 * time.Hour)
	w.says("forgotten", "IN_PROGRESS", lamp)
	left("forgotten", 24*time.Hour)
	w.pass(24 * time.Hour)
	has(t, w.call(startNext, lamp, "", ""), `"jobId":"next"`)
	w.pass(1000 * time.Hour)
	w.holds("next", "1 in progress", "no timeout")
}

func TestEachAgentHasAQueueOfItsOwn(t *testing.T) {
	w := newWorld(t, 1)
	w.create(jobspec.Spec{ID: "stuck"})
	w.heard()
	w.create(jobspec.Spec{ID: "deploy", Namespace: "aws-gg-deployment"})
	w.hears("notify-namespace-aws-gg-deployment:Qdeploy notify-next-namespace-aws-gg-deployment:deploy")
	for namespace, want := range map[string]string{"": "stuck", "aws-gg-deployment": "deploy"} {
		a, err := w.Ask(t.Context(), jobstate.Request{Op: describe, Device: lamp, Job: "$next", Namespace: namespace})
		if w.ok(err); a.Execution.Job != want {
			t.Errorf("next in %q is %s", namespace, a.Execution.Job)
		}
	}
}

func TestPlaceholdersAreReplacedInTheDocumentAlone(t *testing.T) {
	w := newWorld(t, 0)
	w.Expand = func(device string, document []byte) []byte {
		return bytes.ReplaceAll(document, []byte("${link}"), []byte("for "+device))
	}
	for _, job := range []string{"a", "b"} {
		w.create(jobspec.Spec{ID: job, Targets: targetspec.Set{IDs: []string{lamp}}, Document: []byte(`{"url":"${link}"}`)})
	}
	has(t, w.call(describe, lamp, "a", ""), `"jobDocument":{"url":"for d-0000"}`)
	w.call(update, lamp, "b", `{"status":"IN_PROGRESS","statusDetails":{"url":"${link}"}}`)
	got := w.expandNotice(func(string) string { return lamp }, w.notices[len(w.notices)-1].Payload)
	has(t, string(got), `"statusDetails":{"url":"${link}"}`, `"jobDocument":{"url":"for d-0000"}}}`)
}
