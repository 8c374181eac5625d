package firmware

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/api/v1/manifest"
	jobstate "github.com/sluice-iot/sluice/internal/features/jobs/state"
)

// oneJob is a fleet whose devices all have the same execution.
type oneJob struct {
	execution jobstate.Execution
	installs  *manifest.Artefact
	document  string
	profile   Profile
	err       error
}

func (f *oneJob) Executions(context.Context, string) ([]jobstate.Execution, error) {
	return []jobstate.Execution{f.execution}, f.err
}
func (f *oneJob) Document(context.Context, string, string) ([]byte, error) {
	return []byte(f.document), nil
}
func (f *oneJob) Profile(context.Context, string) (Profile, error) { return f.profile, nil }
func (f *oneJob) Installs(string) (*manifest.Artefact, string)     { return f.installs, "" }

func twoArtefacts() (l *Library, lamp, valve *manifest.Artefact) {
	lamp = &manifest.Artefact{Manifest: manifest.Manifest{Model: "lamp", Version: "2", SHA256: "a"}, Stream: "lamp-ota", File: "f"}
	valve = &manifest.Artefact{Manifest: manifest.Manifest{Model: "valve", Version: "2", SHA256: "b"}, Stream: "valve-ota", File: "f"}
	l = NewLibrary(Config{Secrets: []string{"s"}}, nil, nil)
	l.inForce.Store(&catalog{artefacts: []*manifest.Artefact{lamp, valve}, byStream: map[string]*manifest.Artefact{lamp.Stream: lamp, valve.Stream: valve}})
	return l, lamp, valve
}

func TestOnlyAReleasedJobAssignsFirmware(t *testing.T) {
	l, lamp, valve := twoArtefacts()
	at := func(s jobstate.Status) jobstate.Execution { return jobstate.Execution{Status: s, QueuedAt: 1} }
	for name, c := range map[string]struct {
		fleet oneJob
		want  bool
	}{
		"queued":                 {oneJob{execution: at(jobstate.Queued), installs: lamp}, true},
		"paused":                 {oneJob{execution: at(jobstate.Held), installs: lamp}, true},
		"later stage":            {oneJob{execution: jobstate.Execution{Status: jobstate.Waiting}, installs: lamp}, false},
		"claims the version":     {oneJob{execution: jobstate.Execution{Status: jobstate.Succeeded}, installs: lamp}, false},
		"canceled":               {oneJob{execution: at(jobstate.Canceled), installs: lamp}, false},
		"suspended":              {oneJob{execution: at(jobstate.Queued), installs: lamp, profile: Profile{Blocked: true}}, false},
		"other rollout":          {oneJob{execution: at(jobstate.Queued), installs: valve}, false},
		"stream in a document":   {oneJob{execution: at(jobstate.InProgress), document: `{"afr_ota":{"streamname": "lamp-ota"}}`}, true},
		"topic in a document":    {oneJob{execution: at(jobstate.InProgress), document: `{"t":"$aws/things/x/streams/lamp-ota/get/json"}`}, true},
		"link in a document":     {oneJob{execution: at(jobstate.Queued), document: l.Link("", lamp, time.Now())}, true},
		"similar stream":         {oneJob{execution: at(jobstate.Queued), document: `{"stream":"lamp-ota-2"}`}, false},
		"other link":             {oneJob{execution: at(jobstate.Queued), document: l.Link("", valve, time.Now())}, false},
		"document of a past job": {oneJob{execution: at(jobstate.Succeeded), document: `{"stream":"lamp-ota"}`}, false},
	} {
		l.Fleet = &c.fleet
		if err := l.Authorize(t.Context(), "d", lamp); (err == nil) != c.want || err != nil && !errors.Is(err, ErrNotAssigned) {
			t.Errorf("%s: %v, want allowed = %v", name, err, c.want)
		}
	}
	away := errors.New("no leader")
	l.Fleet = &oneJob{execution: at(jobstate.Queued), installs: lamp, err: away}
	if err := l.Authorize(t.Context(), "d", lamp); !errors.Is(err, away) {
		t.Errorf("without an answer of the shard: %v", err)
	}
}

func TestStreamGrantIsShortAndNotShared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, lamp, valve := twoArtefacts()
		fleet := &oneJob{profile: Profile{Attributes: map[string]string{"model": "lamp"}}}
		l.Fleet = fleet
		allowed := func(a *manifest.Artefact, anonymous bool) bool {
			return l.AuthorizeStream(t.Context(), "d", a, anonymous) == nil
		}
		if !allowed(lamp, true) || allowed(valve, true) || allowed(lamp, false) {
			t.Error("without a job, only an anonymous client gets firmware, and only that of its model")
		}
		fleet.execution, fleet.installs = jobstate.Execution{Status: jobstate.Queued, QueuedAt: 1}, lamp
		if !allowed(lamp, false) {
			t.Error("refused with a job")
		}
		fleet.execution.Status = jobstate.Canceled
		if time.Sleep(grantLife); allowed(lamp, false) {
			t.Error("allowed after the job was canceled")
		}
	})
}

func TestDeviceLinkIsBoundToItsDevice(t *testing.T) {
	l, lamp, _ := twoArtefacts()
	now := time.Now()
	_, token, _ := strings.Cut(l.DeviceLink("", "lamp.1", lamp, now), "?token=")
	if err := l.CheckLink(lamp, token, now); err != nil || LinkDevice(token) != "lamp.1" {
		t.Fatalf("token %s: %v", token, err)
	}
	bare := strings.TrimSuffix(token, ".lamp.1")
	for _, changed := range []string{bare, bare + ".", bare + ".lamp.2"} {
		if l.CheckLink(lamp, changed, now) == nil {
			t.Errorf("token %s is accepted", changed)
		}
	}
}
