package jobs

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/v1/jobspec"
	jobstate "github.com/sluice-iot/sluice/internal/features/jobs/state"
)

// halted has devices of version 1 that have done something with a job for version 2, and the job that leads back.
func halted(t *testing.T, devices int, do func(*world)) *world {
	w := newWorld(t, devices)
	for i := range devices {
		w.set(id(i), "firmware", "1")
	}
	w.create(jobspec.Spec{ID: "two", Confirm: &jobspec.Confirm{Attribute: "firmware", Value: "2"}})
	do(w)
	w.ok(w.Cancel(t.Context(), "two", "", true))
	w.create(jobspec.Spec{
		ID: "back", After: &jobspec.After{Job: "two", Before: new("1")}, Continuous: true, Confirm: &jobspec.Confirm{Attribute: "firmware", Value: "1"},
		Retries: jobspec.Retries{All: 2}, TimeoutSeconds: 600,
	})
	w.pass(time.Second)
	return w
}

func (w *world) goBack(want ...string) {
	w.t.Helper()
	if got := w.with("back", jobstate.Queued); !slices.Equal(got, want) {
		w.t.Fatalf("the way back is queued for %v, want %v", got, want)
	}
}

func installTwo(w *world) {
	w.set(id(0), "firmware", "2")
	w.says("two", "SUCCEEDED", id(0))
}

func (w *world) createThree() {
	w.create(jobspec.Spec{ID: "three", Confirm: &jobspec.Confirm{Attribute: "firmware", Value: "3"}})
}

func TestAWayBackLeavesAThirdVersionAlone(t *testing.T) {
	w := halted(t, 5, func(w *world) {
		w.says("two", "FAILED", id(0))
		w.set(id(1), "firmware", "2")
		w.set(id(2), "firmware", "2")
		w.says("two", "SUCCEEDED", id(1), id(2), id(3), id(4))
		w.set(id(3), "firmware", "2-dirty")
	})
	w.goBack(id(1), id(2), id(3), id(4))
	for _, i := range []int{0, 1, 2, 4} {
		w.set(id(i), "firmware", "3")
	}
	if got := w.call(startNext, id(1), "", ""); strings.Contains(got, "back") {
		t.Errorf("before the review, a device of version 3 gets %s", got)
	}
	w.createThree()
	w.pass(time.Second)
	w.pass(time.Second)
	w.goBack(id(3))
}

func TestAWayBackYieldsToALaterJobUnlessThatFails(t *testing.T) {
	w := halted(t, 1, installTwo)
	w.createThree()
	w.goBack(id(0))
	w.says("three", "IN_PROGRESS", id(0))
	w.goBack()
	w.pass(time.Second)
	w.goBack()
	w.says("three", "FAILED", id(0))
	w.pass(time.Second)
	w.goBack(id(0))
}

func TestAWayBackIsNotRetriedBehindALaterJob(t *testing.T) {
	w := halted(t, 1, installTwo)
	w.createThree()
	w.says("back", "SUCCEEDED", id(0)) // and goes on without reporting version 1
	w.says("three", "SUCCEEDED", id(0))
	w.set(id(0), "firmware", "3")
	w.pass(11 * time.Minute)
	w.is("back", InProgress, counts{TimedOut: 1})
}
