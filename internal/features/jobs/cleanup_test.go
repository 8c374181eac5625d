package jobs

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/v1/jobspec"
	jobstate "github.com/sluice-iot/sluice/internal/features/jobs/state"
	"github.com/sluice-iot/sluice/internal/features/jobs/state/catalog"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device"
)

// atLevel gives a component the feature level that the world does not have.
type atLevel struct {
	device.Component
	level uint32
}

func (c atLevel) Apply(at device.At, request []byte) ([]byte, error) {
	at.Level = c.level
	return c.Component.Apply(at, request)
}

// withBudgets gives each shard a budget.
func (w *world) withBudgets() (budgets []*device.Budget) {
	for _, s := range w.shards {
		registry := device.NewRegistry()
		registry.Raise(feature.Latest)
		s.components[jobstate.Kind].(*jobstate.State).Budget = &registry.Budget
		s.components[catalog.Kind].(*catalog.State).Budget = &registry.Budget
		s.components[jobstate.Kind] = atLevel{s.components[jobstate.Kind], feature.Latest}
		budgets = append(budgets, &registry.Budget)
	}
	return budgets
}

func limit(budgets []*device.Budget, bytes int64) {
	for _, b := range budgets {
		b.Limited = true
		b.Ceilings[device.QueueGrowth] = b.Spent + bytes
	}
}

func TestJobWaitsForMemoryAndItsFirstDevicesGoAhead(t *testing.T) {
	const fleet = 12_000
	w := newWorld(t, 0)
	budgets := w.withBudgets()
	spec := jobspec.Spec{ID: "large"}
	for i := range fleet {
		spec.Targets.IDs = append(spec.Targets.IDs, fmt.Sprint("d", i))
	}
	limit(budgets, 300_000)
	w.create(spec)
	w.pass(time.Second)
	if p := w.job("large").Progress; p.Queued == 0 || p.Queued != p.Total() || p.Total() >= fleet {
		t.Fatalf("progress %+v, want a part of the fleet queued", p)
	}
	w.holds("large", "lacks memory")
	if _, err := w.Create(t.Context(), jobspec.Spec{ID: "next", Targets: spec.Targets, Document: []byte("{}")}); !errors.Is(err, device.ErrNoMemory) {
		t.Errorf("a further job: %v, want %v", err, device.ErrNoMemory)
	}
	limit(budgets, 1<<30)
	w.pass(time.Second)
	w.is("large", InProgress, jobspec.Counts{Queued: fleet})
}

func TestResultsRollbackAndDeletionNeedNoMemory(t *testing.T) {
	w := newWorld(t, 2)
	budgets := w.withBudgets()
	w.create(jobspec.Spec{ID: "update", Confirm: &jobspec.Confirm{Attribute: "firmware", Value: "2"}})
	limit(budgets, 0)
	for i, note := range []string{"E42", strings.Repeat("x", 500)} {
		w.call(jobstate.Update, id(i), "update", `{"status":"IN_PROGRESS","statusDetails":{"note":"`+note+`"}}`)
	}
	list, err := w.Executions(t.Context(), "update", Selection{Limit: 2})
	w.ok(err)
	has(t, string(list[0].Details), "E42")
	has(t, string(list[1].Details), "no room for details")
	w.is("update", InProgress, jobspec.Counts{InProgress: 2})

	w.create(jobspec.Spec{ID: "back", After: &jobspec.After{Job: "update"}})
	w.is("back", InProgress, jobspec.Counts{Queued: 2})
	w.ok(w.Delete(t.Context(), "update", true))
	if _, err := w.Get(t.Context(), "update"); !errors.Is(err, device.ErrNotFound) {
		t.Errorf("the deleted job: %v", err)
	}
}

func TestEndWaitingCancelsOnlyWhatDevicesHaveLeftQueued(t *testing.T) {
	const week = 7 * 24 * time.Hour
	w := newWorld(t, 3)
	w.withBudgets()
	for _, spec := range []jobspec.Spec{{ID: "plain", Retries: jobspec.Retries{All: 3}}, {ID: "continuous", Continuous: true}, {ID: "paused"}, {ID: "resumed"}} {
		w.create(spec)
	}
	w.says("plain", "SUCCEEDED", id(0))
	w.ok(w.Pause(t.Context(), "paused", ""))
	w.ok(w.Pause(t.Context(), "resumed", ""))
	w.pass(2 * week)
	w.ok(w.Resume(t.Context(), "resumed"))
	w.create(jobspec.Spec{ID: "young"})
	if ended, err := w.EndWaiting(t.Context(), week); ended != 2 || err != nil {
		t.Errorf("%d executions were ended, want 2: %v", ended, err)
	}
	w.pass(time.Second)
	w.is("plain", Completed, jobspec.Counts{Succeeded: 1, Canceled: 2})
	w.is("paused", Paused, jobspec.Counts{Held: 3})
	for _, job := range []string{"continuous", "resumed", "young"} {
		w.is(job, InProgress, jobspec.Counts{Queued: 3})
	}
}
