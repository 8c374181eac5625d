package shard

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/shard/machine"
)

func TestCopierWithoutAQuorumProposesNothingAndRetriesLater(t *testing.T) {
	kind := &Copy{Name: detectorCopyName, Plan: planOf([]byte("change"))}
	refreshErr := errors.New("no quorum")
	refreshes, proposals := 0, 0
	c := &copier{logger: quiet()}
	c.copies = []*Copy{kind, kind}
	c.state = func() *meta.State { return &meta.State{} }
	c.refresh = func(context.Context) error {
		refreshes++
		return refreshErr
	}
	c.propose = func(context.Context, []byte) error {
		proposals++
		return nil
	}
	now := time.Now()
	c.step(t.Context(), 1, now)
	c.step(t.Context(), 1, now.Add(refreshRetry/2))
	if why := c.detectorError.Load(); refreshes != 1 || proposals != 0 || why == nil || *why != "no quorum" {
		t.Fatalf("%d refreshes, %d proposals and the error %v; want one refresh and its error", refreshes, proposals, why)
	}
	refreshErr = nil
	c.step(t.Context(), 1, now.Add(refreshRetry))
	if refreshes != 2 || proposals != 2 || c.detectorError.Load() != nil {
		t.Errorf("%d refreshes and %d proposals, want two of each and no error", refreshes, proposals)
	}
}

func planOf(requests ...[]byte) func(*machine.Machine) Planner {
	return func(*machine.Machine) Planner {
		return func(*meta.State) [][]byte { return requests }
	}
}
