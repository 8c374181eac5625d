package jobs

import (
	"errors"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"time"

	"golang.org/x/text/encoding/unicode"

	"github.com/sluice-iot/sluice/api/v1/jobspec"
	"github.com/sluice-iot/sluice/api/v1/targetspec"
	"github.com/sluice-iot/sluice/shard/device"
)

const awsFile = `{"jobId":"fw-12","targets":["arn:aws:iot:eu-west-1:1:thinggroup/lamps","arn:aws:iot:eu-west-1:1:thing/a:1"],"targetSelection":"CONTINUOUS",
"document":"{\"operation\": \"${aws:iot:parameter:what}\"}","documentParameters":{"what":"say \"hi\""},"description":"d","namespaceId":"agent",
"presignedUrlConfig":{"roleArn":"r","expiresInSec":3600},"timeoutConfig":{"inProgressTimeoutInMinutes":60},
"jobExecutionsRolloutConfig":{"maximumPerMinute":900,"exponentialRate":{"baseRatePerMinute":50,"incrementFactor":2,"rateIncreaseCriteria":{"numberOfNotifiedThings":1000}}},
"abortConfig":{"criteriaList":[{"action":"CANCEL","failureType":"FAILED","minNumberOfExecutedThings":100,"thresholdPercentage":10}]},
"jobExecutionsRetryConfig":{"criteriaList":[{"failureType":"TIMED_OUT","numberOfRetries":3}]},
"schedulingConfig":{"startTime":"2027-01-01T03:00","endTime":"2027-01-07T03:00","endBehavior":"CANCEL",
"maintenanceWindows":[{"startTime":"cron(0 3 ? * MON *)","durationInMinutes":60}]}}`

func read(file string) (jobspec.Spec, []string, error) {
	s, notes, err := Parse([]byte(file), nil)
	if err == nil {
		err = Check(&s)
	}
	return s, notes, err
}

func TestAFileForCreateJobIsReadWhole(t *testing.T) {
	want := jobspec.Spec{
		ID: "fw-12", Description: "d", Targets: targetspec.Set{IDs: []string{"a:1"}, Groups: []string{"lamps"}}, Continuous: true, Namespace: "agent",
		Document: []byte(`{"operation":"say \"hi\""}`), Rate: jobspec.Rate{PerMinute: 900, Base: 50, Factor: 2, EveryNotified: 1000},
		Abort: []jobspec.Abort{{Failure: "FAILED", Percent: 10, Executed: 100}}, Retries: jobspec.Retries{TimedOut: 3}, TimeoutSeconds: 3600,
		Schedule: jobspec.Schedule{
			Start: time.Date(2027, 1, 1, 3, 0, 0, 0, time.UTC), End: time.Date(2027, 1, 7, 3, 0, 0, 0, time.UTC), AtEnd: "CANCEL", Windows: []jobspec.Window{{Start: "cron(0 3 ? * MON *)", Minutes: 60}},
		},
	}
	powerShell, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(awsFile)
	own, _ := marshal(want)
	if err != nil {
		t.Fatal(err)
	}
	for i, file := range []string{string(own), awsFile, "\ufeff" + awsFile, powerShell} {
		if got, notes, err := read(file); err != nil || !reflect.DeepEqual(got, want) || len(notes) != min(i, 1) {
			t.Errorf("file %d: %v, notes %q\ngot  %+v\nwant %+v", i, err, notes, got, want)
		}
	}
}

func TestWhatIsWrongWithAJobIsNamed(t *testing.T) {
	for _, c := range [][3]string{
		{`"fw-12"`, `"notify-next"`, "the name of a device topic"},
		{`"fw-12"`, `"fw.12"`, "invalid job id"},
		{`"abortConfig"`, `"abortConfg"`, `unknown field "abortConfg"`},
		{`"maximumPerMinute":900`, `"maximumPerMinute":"900"`, "maximumPerMinute cannot be a JSON string"},
		{`"description":"d",`, `"description":"d"`, "invalid JSON on line 2"},
		{`thinggroup/lamps`, `thingtype/lamps`, "neither"},
		{`"document":"{`, `"document":"[{`, "document is not valid JSON"},
		{`"document":`, `"documentSource":"https://b.example/job.json","tags":`, "--document"},
		{`{"what":`, `{"which":`, "has no what"},
		{`say `, strings.Repeat("x", jobspec.DocumentBytesMax), "the limit is 32768"},
		{`"numberOfRetries":3`, `"numberOfRetries":11`, "0 to 10"},
		{`"thresholdPercentage":10`, `"thresholdPercentage":0`, "percentage above 0"},
		{`2027-01-07T03:00`, `7.1.2027`, "endTime"},
		{`2027-01-07T03:00`, `2026-01-07T03:00`, "ends before it starts"},
		{`? * MON`, `? * 0`, "1 (Sunday) to 7"},
		{`0 3 ?`, `0 25 ?`, "window"},
	} {
		if _, _, err := read(strings.Replace(awsFile, c[0], c[1], 1)); !errors.Is(err, device.ErrInvalid) || !strings.Contains(err.Error(), c[2]) {
			t.Errorf("with %.60s: got %v, want %q", c[1], err, c[2])
		}
	}
}

func TestDamagedFilesAreRefusedOrReadBackAlike(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	for range 3000 {
		b := []byte(awsFile)
		b[rnd.IntN(len(b))] = "\"{}-/#L*,09x\xff"[rnd.IntN(13)]
		s, _, err := read(string(b))
		if err != nil {
			continue
		}
		own, _ := marshal(s)
		if again, _, err := read(string(own)); err != nil || !reflect.DeepEqual(again, s) {
			t.Fatalf("%s\nreads back as %+v, %v", b, again, err)
		}
		nextOpening(&s.Schedule, s.Schedule.End)
	}
}

func TestWindowsOpenAsTheirCronSays(t *testing.T) {
	now := time.Date(2027, 1, 4, 12, 0, 0, 0, time.UTC) // a Monday
	for cron, want := range map[string]string{
		"0 3 * * 1":               "2027-01-11T03:00",
		"cron(0 3 ? * 1 *)":       "2027-01-10T03:00", // Sunday
		"cron(0 3 ? * 3-5,7 *)":   "2027-01-05T03:00",
		"cron(15 10 ? * 6L *)":    "2027-01-29T10:15",
		"cron(15 10 ? * 6#3 *)":   "2027-01-15T10:15",
		"cron(0 0 L * ? *)":       "2027-01-31T00:00",
		"cron(0 0 9W * ? *)":      "2027-01-08T00:00",
		"cron(0/20 8 1 3 ? 2028)": "2028-03-01T08:00",
		"cron(0 8 1 3 ? 2020)":    "0001-01-01T00:00",
		"31 11 * * MON-FRI":       "2027-01-04T12:00", // it is open
		"30 11 * * MON-FRI":       "2027-01-05T11:30", // it has just closed
	} {
		s := jobspec.Schedule{Windows: []jobspec.Window{{Start: cron, Minutes: 30}}}
		var p Problems
		if checkSchedule(&s, &p); len(p) > 0 || nextOpening(&s, now).Format("2006-01-02T15:04") != want {
			t.Errorf("%s opens at %v, want %s; %v", cron, nextOpening(&s, now), want, p)
		}
	}
}
