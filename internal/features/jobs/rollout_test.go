package jobs

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/v1/jobspec"
	"github.com/sluice-iot/sluice/api/v1/targetspec"
	jobstate "github.com/sluice-iot/sluice/internal/features/jobs/state"
	"github.com/sluice-iot/sluice/internal/features/jobs/state/catalog"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/targets"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestASnapshotHasTheDevicesOfItsMoment(t *testing.T) {
	w := newWorld(t, 3000)
	w.set("pump", "model", "x1")
	w.home(id(7)).find(id(7)).retired = true
	w.create(jobspec.Spec{ID: "a", Targets: targetspec.Set{IDs: []string{"typo", lamp}, Groups: []string{"all"}, Where: `attributes.model = "x1"`}})
	w.set("later", "model", "x1")
	w.pass(time.Minute)
	w.is("a", InProgress, counts{Queued: 3001})
	w.holds("a", "3000 queued but not started", "such as typo: check the device id")
	var all []string
	for after := ""; ; after = all[len(all)-1] {
		page, err := w.Executions(t.Context(), "a", Selection{After: after, Limit: 700})
		if w.ok(err); len(page) == 0 {
			break
		}
		for i := range page {
			all = append(all, page[i].Device)
		}
	}
	if !slices.IsSorted(all) || len(slices.Compact(all)) != 3001 {
		t.Errorf("the pages have %d devices", len(all))
	}
	if j := w.create(jobspec.Spec{ID: "none", Targets: targetspec.Set{Groups: []string{"al"}}}); j.Status != Completed || j.Reason != "no devices match the targets" {
		t.Errorf("a job for nobody is %s: %s", j.Status, j.Reason)
	}
}

func TestAContinuousJobFollowsItsTargets(t *testing.T) {
	w := newWorld(t, 3)
	w.create(jobspec.Spec{ID: "a", Continuous: true})
	w.says("a", "IN_PROGRESS", id(1))
	w.says("a", "SUCCEEDED", id(2))
	for i := range 3 {
		w.set(id(i), telemetry.FleetGroup, "")
	}
	w.set("new", telemetry.FleetGroup, "x,all")
	w.pass(time.Second)
	w.is("a", InProgress, counts{Queued: 1, InProgress: 1, Succeeded: 1, Removed: 1})
	for i := range 3 {
		w.set(id(i), telemetry.FleetGroup, "all")
	}
	w.pass(time.Second)
	w.is("a", InProgress, counts{Queued: 2, InProgress: 1, Succeeded: 1})
	has(t, w.call(describe, lamp, "a", ""), `"executionNumber":2`)

	s := w.home(lamp)
	s.find(lamp).retired = true
	s.components[jobstate.Kind].(targets.Retirer).Retire(w.at(s), lamp)
	s = w.home(id(1))
	s.find(id(1)).attributes = nil
	s.components[jobstate.Kind].(device.Forgetter).Forget(w.at(s), id(1), false)
	w.says("a", "SUCCEEDED", "new")
	w.pass(48 * time.Hour)
	w.is("a", InProgress, counts{Succeeded: 2, Removed: 1})
}

func TestTheRateIsKept(t *testing.T) {
	w := newWorld(t, 1000)
	w.create(jobspec.Spec{ID: "slow", Rate: jobspec.Rate{PerMinute: 1}})
	w.create(jobspec.Spec{ID: "steady", Rate: jobspec.Rate{PerMinute: 100}})
	w.create(jobspec.Spec{ID: "grows", Rate: jobspec.Rate{PerMinute: 240, Base: 60, Factor: 2, EveryNotified: 30}})
	for range 240 {
		w.pass(250 * time.Millisecond)
	}
	// 30 in 30 s, 30 in 15 s, and then 60 at the limit; each job has one at once.
	for job, want := range map[string]int{"slow": 2, "steady": 101, "grows": 124} {
		if got := w.job(job).Progress.Queued; got < want-want/40 || got > want {
			t.Errorf("%s has reached %d devices in a minute, want %d", job, got, want)
		}
	}
	w.holds("steady", "for the rate limit of 100 per minute; the last will be released in 8m59s")
	if queued := w.with("steady", jobstate.Queued); queued[len(queued)-1] < id(800) {
		t.Errorf("the rollout goes by ids: %v", queued)
	}
	w.ok(w.Pause(t.Context(), "steady", ""))
	w.pass(time.Hour)
	w.ok(w.Resume(t.Context(), "steady"))
	if got := w.job("steady").Progress.Queued; got > 104 {
		t.Errorf("a pause has saved up the rate: %d", got)
	}
	w.ok(w.SetRate(t.Context(), "steady", jobspec.Rate{}))
	w.is("steady", InProgress, counts{Queued: 1000})
}

func TestStagesPauseAndCancel(t *testing.T) {
	w, ctx := newWorld(t, 100), t.Context()
	w.create(jobspec.Spec{ID: "a", Stages: []jobspec.Stage{{Devices: 2}, {Percent: 7}}})
	w.holds("a", "98 devices are waiting until the job is advanced from stage 1 of 2")
	if w.job("a").StageOver {
		t.Error("the stage is over at its beginning")
	}
	w.says("a", "SUCCEEDED", w.with("a", jobstate.Queued)...)
	if w.pass(time.Hour); !w.job("a").StageOver {
		t.Error("the stage is not over")
	}
	w.ok(w.Advance(ctx, "a", 1))
	w.ok(w.Advance(ctx, "a", 0))
	w.is("a", InProgress, counts{Waiting: 93, Queued: 5, Succeeded: 2})
	five := w.with("a", jobstate.Queued)
	w.says("a", "IN_PROGRESS", five[:2]...)

	w.ok(w.Pause(ctx, "a", "hotline"))
	w.ok(w.Advance(ctx, "a", 2))
	w.restart()
	w.is("a", Paused, counts{Waiting: 93, Held: 3, InProgress: 2, Succeeded: 2})
	if got := w.call(startNext, five[2], "", ""); len(got) > 30 {
		t.Errorf("a device begins a paused job: %s", got)
	}
	w.says("a", "SUCCEEDED", five[2]) // it had it before, and said nothing
	w.ok(w.Resume(ctx, "a"))
	w.is("a", InProgress, counts{Queued: 95, InProgress: 2, Succeeded: 3})

	if err := w.CancelExecution(ctx, "a", five[0], false); !errors.Is(err, ErrConflict) {
		t.Errorf("what is in progress is canceled without force: %v", err)
	}
	w.ok(w.CancelExecution(ctx, "a", five[0], true))
	w.ok(w.Cancel(ctx, "a", "wrong file", false))
	w.is("a", Canceled, counts{InProgress: 1, Succeeded: 3, Canceled: 96})
	if errResume, errDelete := w.Resume(ctx, "a"), w.Delete(ctx, "a", false); !errors.Is(errResume, ErrEnded) || !errors.Is(errDelete, ErrConflict) {
		t.Errorf("resume: %v, delete: %v", errResume, errDelete)
	}
	w.heard()
	w.ok(w.Cancel(ctx, "a", "", true))
	w.hears("notify: notify-next:")
	has(t, w.call(update, five[1], "a", `{"status":"SUCCEEDED"}`), "InvalidStateTransition", "CANCELED")
	if j := w.job("a"); j.EndedAt.IsZero() || j.Reason != "wrong file" {
		t.Errorf("ended at %v: %s", j.EndedAt, j.Reason)
	}
}

func TestFailuresAbortAJobAfterTheirRetries(t *testing.T) {
	w := newWorld(t, 30)
	w.create(jobspec.Spec{ID: "a", Abort: []jobspec.Abort{{Failure: "FAILED", Percent: 20, Executed: 10}}, Retries: jobspec.Retries{All: 1}, Stages: []jobspec.Stage{{Devices: 20}}})
	ids := w.with("a", jobstate.Queued)
	w.says("a", "FAILED", ids[:2]...)
	w.says("a", "SUCCEEDED", ids[2:10]...)
	w.says("a", "IN_PROGRESS", ids[10])
	w.says("a", "FAILED", ids[0])
	w.pass(time.Second)
	w.is("a", InProgress, counts{Waiting: 10, Queued: 10, InProgress: 1, Succeeded: 8, Failed: 1})
	w.says("a", "FAILED", ids[1])
	w.pass(time.Second)
	w.is("a", Canceled, counts{InProgress: 1, Succeeded: 8, Failed: 2, Canceled: 19})
	has(t, w.job("a").Reason, "aborted: 2 of 10 executions ended as FAILED, and the limit is 20 %")
	w.says("a", "FAILED", ids[10]) // and is not retried
	w.create(jobspec.Spec{ID: "again", After: &jobspec.After{Job: "a", Failed: true}})
	if got := w.with("again", jobstate.Queued); !slices.Equal(got, []string{ids[0], ids[1], ids[10]}) {
		t.Errorf("the job for those that failed is for %v", got)
	}
}

func TestScheduleAndWindows(t *testing.T) {
	w := newWorld(t, 10)
	for atEnd, want := range map[string]counts{
		"STOP_ROLLOUT": {Queued: 4, InProgress: 1, Canceled: 5}, "CANCEL": {InProgress: 1, Canceled: 9}, "FORCE_CANCEL": {Canceled: 10},
	} {
		now := w.time()
		w.create(jobspec.Spec{ID: atEnd, Stages: []jobspec.Stage{{Devices: 5}}, Schedule: jobspec.Schedule{Start: now.Add(time.Minute), End: now.Add(time.Hour), AtEnd: atEnd}})
		w.is(atEnd, Scheduled, counts{Waiting: 10})
		w.holds(atEnd, "10 devices are waiting for the start at")
		w.pass(time.Minute)
		w.says(atEnd, "IN_PROGRESS", w.with(atEnd, jobstate.Queued)[0])
		w.pass(59 * time.Minute)
		w.is(atEnd, map[bool]string{true: InProgress, false: Canceled}[atEnd == "STOP_ROLLOUT"], want)
		w.ok(w.Delete(t.Context(), atEnd, true))
	}
	w.create(jobspec.Spec{ID: "night", Schedule: jobspec.Schedule{Windows: []jobspec.Window{{Start: "0 3 * * *", Minutes: 60}}, TimeZone: "Europe/Berlin"}})
	w.holds("night", "10 devices are waiting for the next window at 2027-01-05T03:00:00+01:00")
	w.pass(11*time.Hour - time.Second)
	w.is("night", InProgress, counts{Waiting: 10})
	w.pass(time.Second)
	w.says("night", "IN_PROGRESS", lamp)
	w.pass(time.Hour)
	w.is("night", InProgress, counts{Held: 9, InProgress: 1}) // who comes at noon does not reboot
	w.pass(23 * time.Hour)
	w.is("night", InProgress, counts{Queued: 9, TimedOut: 1})
}

func TestSuccessCountsWhenItIsConfirmed(t *testing.T) {
	w := newWorld(t, 6)
	for i, version := range []string{"1", "1", "1", "1", "1", "2"} {
		w.set(id(i), "firmware", version)
	}
	w.create(jobspec.Spec{ID: "a", Confirm: &jobspec.Confirm{Attribute: "firmware", Value: "2"}, TimeoutSeconds: 600})
	w.says("a", "SUCCEEDED", id(0), id(1))
	w.says("a", "FAILED", id(3))
	w.is("a", InProgress, counts{Queued: 2, Confirming: 2, Succeeded: 1, Failed: 1})
	w.holds("a", "2 reported SUCCEEDED but not the confirming attribute")
	w.set(id(0), "firmware", "2")
	w.set(id(2), "firmware", "2")
	w.pass(time.Second)
	w.says("a", "SUCCEEDED", id(2)) // its attribute was faster
	w.pass(10 * time.Minute)
	w.ok(w.Cancel(t.Context(), "a", "", true))
	w.is("a", Canceled, counts{Succeeded: 3, Failed: 1, TimedOut: 1, Canceled: 1})

	w.create(jobspec.Spec{ID: "back", After: &jobspec.After{Job: "a", Before: new("1")}, Continuous: true, Confirm: &jobspec.Confirm{Attribute: "firmware", Value: "1"}})
	w.set(id(4), "firmware", "2") // it had the job, and said nothing
	w.pass(time.Second)
	if got := w.with("back", jobstate.Queued); !slices.Equal(got, []string{id(0), id(1), id(2), id(4)}) {
		t.Errorf("the way back is for %v", got)
	}
	w.set(id(0), "firmware", "1")
	w.pass(time.Second)
	w.is("back", InProgress, counts{Queued: 3, Succeeded: 1})
}

func TestJobsAreCreatedOnceAndGoInTheEnd(t *testing.T) {
	w, ctx := newWorld(t, 1), t.Context()
	awake := func() bool {
		for id := range telemetry.ShardID(testShards) {
			w.Lead(id, func(q []byte) ([]byte, error) { return w.Query(ctx, id, catalog.Kind, q) })
		}
		woken := len(w.wake) > 0
		for len(w.wake) > 0 {
			<-w.wake
		}
		return woken
	}
	first := w.create(jobspec.Spec{ID: "a"})
	w.says("a", "SUCCEEDED", lamp)
	if !awake() {
		t.Error("nobody rolls out")
	}
	w.pass(time.Second)
	has(t, w.notices[len(w.notices)-1].Topic, "$aws/events/job/a/completed")
	if again := w.create(jobspec.Spec{ID: "a"}); again.CreatedAt != first.CreatedAt || again.Status != Completed || awake() {
		t.Errorf("the same job again is %+v", again)
	}
	first.Description = "another"
	if _, err := w.Create(ctx, first.Spec); !errors.Is(err, ErrExists) {
		t.Errorf("another job with the id: %v", err)
	}
	w.pass(Kept)
	if _, err := w.Get(ctx, "a"); !errors.Is(err, device.ErrNotFound) || len(w.heard()) == 0 || awake() {
		t.Errorf("after 90 days: %v", err)
	}
	w.create(first.Spec)
	w.is("a", InProgress, counts{Queued: 1})
}

// Requests are lost, applied twice and applied late, as when leaders die, and every component is restarted again and again.
func TestNoMoreAreReleasedThanAllowedWhateverIsLostOrLate(t *testing.T) {
	for seed := range uint64(10) {
		w, rnd := newWorld(t, 200), rand.New(rand.NewPCG(seed, 1))
		w.chance = rand.New(rand.NewPCG(seed, 2))
		began := w.time()
		w.create(jobspec.Spec{ID: "a", Rate: jobspec.Rate{PerMinute: 600}, Stages: []jobspec.Stage{{Devices: 77}}})
		for range 100 {
			switch rnd.IntN(8) {
			case 0:
				_ = w.Pause(t.Context(), "a", "") // it may be lost
			case 1, 2:
				_ = w.Resume(t.Context(), "a")
			case 3:
				w.restart()
			case 4:
				for _, apply := range slices.Backward(w.late) {
					apply()
				}
			}
			w.pass(250 * time.Millisecond)
			if p := w.job("a").Progress; p.Queued+p.Held > min(77, 1+int(w.time().Sub(began)/(100*time.Millisecond))) {
				t.Fatalf("seed %d: %+v after %v", seed, p, w.time().Sub(began))
			}
		}
		w.chance = nil
		w.ok(w.Resume(t.Context(), "a"))
		for range 10 {
			w.pass(time.Second)
		}
		w.is("a", InProgress, counts{Waiting: 123, Queued: 77})
		w.ok(w.Delete(t.Context(), "a", true))
		for _, apply := range w.late {
			apply()
		}
		if list, err := w.OfDevice(t.Context(), lamp); err != nil || len(list) > 0 {
			t.Fatalf("seed %d: a deleted job is back: %v, %v", seed, list, err)
		}
	}
}
