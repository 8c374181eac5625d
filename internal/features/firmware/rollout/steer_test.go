package rollout

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/v1/jobspec"
	"github.com/sluice-iot/sluice/api/v1/manifest"
	"github.com/sluice-iot/sluice/api/v1/rolloutspec"
	"github.com/sluice-iot/sluice/cluster/blob"
	"github.com/sluice-iot/sluice/internal/features/audit"
	"github.com/sluice-iot/sluice/internal/features/firmware"
	"github.com/sluice-iot/sluice/internal/features/firmware/state/watch"
	"github.com/sluice-iot/sluice/internal/features/jobs"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

// world is the settings, the jobs and the one shard of a cluster. Its operations take effect up to a number, and the last of those
// is not answered.
type world struct {
	Jobs
	library *firmware.Library
	records map[string]string
	jobs    map[string]*jobspec.Job
	report  watch.Report
	clock   time.Time
	left    int
}

var errDied = errors.New("the node has died")

func (w *world) do(effect func() error) error {
	if w.left--; w.left < 0 {
		return errDied
	} else if err := effect(); err != nil || w.left > 0 {
		return err
	}
	return errDied
}

func (w *world) Texts(context.Context, string) map[string]string { return w.records }

func (w *world) Change(_ context.Context, _, name string, edit func(string) (string, error)) error {
	return w.do(func() error {
		text, err := edit(w.records[name])
		if err == nil {
			w.records = maps.Clone(w.records)
			w.records[name] = text
		}
		return err
	})
}

func (w *world) Get(_ context.Context, id string) (jobspec.Job, error) {
	if w.jobs[id] == nil {
		return jobspec.Job{}, device.ErrNotFound
	}
	return *w.jobs[id], w.do(func() error { return nil })
}

func (w *world) Create(_ context.Context, spec jobspec.Spec) (jobspec.Job, error) {
	return jobspec.Job{}, w.do(func() error {
		w.jobs[spec.ID] = &jobspec.Job{Spec: spec, Status: jobs.InProgress, StageReleased: true}
		return jobs.Check(&spec)
	})
}

func (w *world) Advance(_ context.Context, id string, to int) error {
	return w.do(func() error { w.jobs[id].Stage = max(to, w.jobs[id].Stage); return nil })
}

func (w *world) Cancel(_ context.Context, id, _ string, _ bool) error {
	return w.do(func() error { w.jobs[id].Status = jobs.Canceled; return nil })
}

func (w *world) Call(context.Context, telemetry.ShardID, []byte) ([]byte, error) {
	return nil, w.do(func() error { return nil })
}

func (w *world) Query(context.Context, telemetry.ShardID, device.Kind, []byte) ([]byte, error) {
	b, _ := json.Marshal(w.report)
	return b, w.do(func() error { return nil })
}

// newWorld has a rollout of lamp/2 to devices that ran 1, or something that is not there.
func newWorld(t *testing.T, fresh rolloutspec.Cohort) *world {
	w := &world{records: map[string]string{}, jobs: map[string]*jobspec.Job{}, clock: time.Unix(1e9, 0), left: 1 << 30}
	files, _ := blob.New(slog.New(slog.DiscardHandler), blob.Config{Dir: "fw"}, vfs.NewMem(), nil, nil)
	w.library = firmware.NewLibrary(firmware.Config{}, nil, files)
	private, public, _ := firmware.NewKey()
	key, _ := firmware.ParsePrivateKey(private)
	texts := map[string]string{}
	for _, version := range []string{"1", "2"} {
		m := manifest.Manifest{Model: "lamp", Version: version}
		text, _ := json.Marshal(manifest.Artefact{Manifest: m, Signature: m.Sign(key)})
		texts[m.Name()] = string(text)
	}
	w.library.UseKeys(map[string]string{"k": string(public)})
	w.library.UseArtefacts(texts)
	w.report = watch.Report{Devices: 100, Touched: map[string]int{"1": 9, "0": 1},
		Census: rolloutspec.Census{Fresh: fresh, Control: rolloutspec.Cohort{Devices: 90}, Told: 10, Proven: 10 - fresh.Silent}}
	if _, err := w.node().Start(t.Context(), rolloutspec.Request{Plan: rolloutspec.Plan{Model: "lamp", Version: "2"}}); err != nil {
		t.Fatal(err)
	}
	return w
}

func (w *world) node() *Service {
	return New(slog.New(slog.DiscardHandler), Deps{Documents: w, Library: w.library, Jobs: w, Shards: w, Count: func() uint32 { return 1 },
		Leader: func() (string, bool) { return "n", true }, Now: func() time.Time { return w.clock }, Audit: func(audit.Act, error) {}})
}

// run lets a node decide, once in five seconds.
func (w *world) run(t *testing.T, s *Service, rounds int) *rolloutspec.Record {
	for range rounds {
		w.clock = w.clock.Add(lookMax)
		s.Use(w.records)
		s.round(t.Context())
	}
	r, _ := parse(w.records["lamp-2"])
	return r
}

func TestASuccessorFinishesAHaltFromEveryPoint(t *testing.T) {
	for dies, survived := 1, false; !survived; dies++ {
		w := newWorld(t, rolloutspec.Cohort{Devices: 10, Anomalous: 8})
		w.left = dies
		w.run(t, w.node(), 1)
		survived, w.left = w.left > 0, 1<<30
		r := w.run(t, w.node(), 2)
		if r.State != rolloutspec.Halted || len(w.jobs) != 2 || w.jobs["lamp-2"].Status != jobs.Canceled || w.jobs["lamp-2"].Stage != 0 || len(r.Back) != 2 || r.Back[0].Job != "" {
			t.Fatalf("death at operation %d: %+v, jobs %v", dies, r, w.jobs)
		}
		if back := w.jobs[r.Back[1].Job]; back.Confirm.Value != "1" || *back.After.Before != "1" {
			t.Fatalf("death at operation %d: the way back is %+v", dies, back.Spec)
		}
	}
}

func TestADeposedLeaderChangesNothing(t *testing.T) {
	w := newWorld(t, rolloutspec.Cohort{Devices: 10})
	old := w.node()
	old.Use(w.records)
	w.run(t, w.node(), 1)
	old.round(t.Context())
	if r := w.run(t, old, 0); r.Stage != 1 || w.jobs["lamp-2"].Stage != 1 {
		t.Errorf("one stage has passed, and it is at %d, its job at %d", r.Stage, w.jobs["lamp-2"].Stage)
	}
}

func TestSilenceCountsOnlyWhileTheClusterHasListened(t *testing.T) {
	w := newWorld(t, rolloutspec.Cohort{Devices: 10, Silent: 10})
	s := w.node()
	w.run(t, s, 50)
	w.left = 0
	w.run(t, s, 1)
	if got := s.Troubles(time.Now().Add(time.Minute)); len(got) != 1 || !strings.Contains(got[0], "cannot monitor or advance") {
		t.Errorf("during the outage: %q", got)
	}
	w.left = 1 << 30
	if r := w.run(t, s, 50); r.State != rolloutspec.Running || r.Stage != 0 {
		t.Errorf("250 s after an outage: %s at stage %d", r.State, r.Stage)
	}
	if r := w.run(t, s, 20); r.State != rolloutspec.Halted {
		t.Errorf("350 s after it: %s", r.State)
	}
}

func TestAHaltedRolloutComesToRest(t *testing.T) {
	w := newWorld(t, rolloutspec.Cohort{Devices: 10})
	s := w.node()
	w.library.UseKeys(nil)
	if r := w.run(t, s, 1); r.State != rolloutspec.Halted || !strings.Contains(r.Reason, "no longer trusted") {
		t.Fatalf("without its key: %+v", r)
	}
	w = newWorld(t, rolloutspec.Cohort{Devices: 10, Anomalous: 10})
	s = w.node()
	back := w.jobs[w.run(t, s, 2).Back[1].Job]
	back.Progress.Queued, w.clock = 1, w.clock.Add(2*time.Hour)
	if w.run(t, s, 2); back.Status != jobs.InProgress {
		t.Error("the way back ends while a device is away")
	}
	back.Progress.Queued = 0
	if w.run(t, s, 2); back.Status != jobs.Canceled || s.round(t.Context()) != 0 {
		t.Errorf("the way back is %s, or the node still wakes up", back.Status)
	}
}

func TestStages(t *testing.T) {
	for text, want := range map[string]string{
		"all": "[]", "100%": "[]", "5,0.5%,25%": "[{5 0} {0 0.5} {0 25}]", "1,all": "[{1 0}]",
		"all,5": "use a device count", "0": "use a device count", "-1": "use a device count", "1.5": "use a device count", "101%": "use a device count", "5,5": "not larger", "NaN%": "use a device count",
	} {
		p := rolloutspec.Plan{Stages: strings.Split(text, ",")}
		err := completePlan(&p)
		stages, _ := jobStages(&p)
		if got := fmt.Sprint(stages, err); !strings.Contains(got, want) || (err == nil) != (want[0] == '[') {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}

func TestARepeatedStartCompletesAnInterruptedOne(t *testing.T) {
	for _, id := range []string{"", "lamp-2"} {
		for dies, survived := 1, false; !survived; dies++ {
			w, request := newWorld(t, rolloutspec.Cohort{}), rolloutspec.Request{Plan: rolloutspec.Plan{ID: id, Model: "lamp", Version: "2"}}
			clear(w.records)
			clear(w.jobs)
			w.left = dies
			_, err := w.node().Start(t.Context(), request)
			survived, w.left, w.clock = err == nil, 1<<30, w.clock.Add(time.Second)
			started := len(w.jobs) > 0
			if _, err := w.node().Start(t.Context(), request); (err != nil) != started || len(w.records) != 1 || w.jobs["lamp-2"] == nil {
				t.Fatalf("ID %q, death at operation %d: %v, records %v, jobs %v", id, dies, err, w.records, w.jobs)
			}
		}
	}
}
