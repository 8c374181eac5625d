package shard

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/shard/detection"
	"github.com/sluice-iot/sluice/shard/machine"
)

const (
	// Without a quorum in the meta group, a leader is held up for refreshTimeout once in refreshRetry.
	refreshTimeout = 500 * time.Millisecond
	refreshRetry   = 2 * time.Second
	// stepwiseSlice is the part of a leader's tick that a stepwise copy may take.
	stepwiseSlice = 100 * time.Millisecond
	// requestsAtOnce bounds the open proposals of a parallel copy.
	requestsAtOnce = 64
)

// clusterSettings is the source of the copies in shards.
type clusterSettings struct {
	copies []*Copy
	// state does not block.
	state func() *meta.State
	// refresh returns when state has every change that was acknowledged before the call.
	refresh func(context.Context) error
}

// clusterSettings uses Settings if the caller has no meta group.
func (d *Deps) clusterSettings() clusterSettings {
	if d.Meta != nil {
		return clusterSettings{copies: d.Copies, state: d.Meta.State, refresh: d.Meta.Sync}
	}
	empty := &meta.State{}
	c := clusterSettings{state: func() *meta.State { return empty }, refresh: func(context.Context) error { return nil }}
	if settings := d.Settings; settings != nil {
		source := func(*meta.State) *detection.Settings { return settings() }
		c.copies = append(c.copies, detectorCopy(func() func(*meta.State) *detection.Settings { return source }))
	}
	return c
}

// copier keeps the settings of one shard equal to those of the cluster. Only the goroutine of the leader calls it.
type copier struct {
	clusterSettings
	logger  *slog.Logger
	machine *machine.Machine
	propose func(ctx context.Context, request []byte) error

	term     uint64
	planners []Planner // of the copies, in that term
	retryAt  time.Time
	// detectorError is why the shard lacks the settings of the detectors, or nil. Any goroutine may read it.
	detectorError atomic.Pointer[string]
}

// step proposes the differences. After an error, a later step finds them again.
func (c *copier) step(ctx context.Context, term uint64, now time.Time) {
	if term != c.term || c.planners == nil {
		c.term = term
		c.planners = make([]Planner, len(c.copies))
		for i, kind := range c.copies {
			c.planners[i] = kind.Plan(c.machine)
		}
	}
	if now.Before(c.retryAt) {
		return
	}
	refreshed := false
	var refreshErr error
	for i, kind := range c.copies {
		if len(c.planners[i](c.state())) == 0 {
			c.report(kind, nil)
			continue
		}
		if !refreshed { // a node that lags must not undo the change of an earlier leader
			refreshed = true
			refreshErr = c.refreshState(ctx, now)
		}
		if refreshErr != nil {
			c.report(kind, refreshErr)
			continue
		}
		c.report(kind, c.update(ctx, kind, c.planners[i]))
	}
}

func (c *copier) refreshState(ctx context.Context, now time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	err := c.refresh(ctx)
	if err != nil {
		c.retryAt = now.Add(refreshRetry)
	}
	return err
}

func (c *copier) update(ctx context.Context, kind *Copy, plan Planner) error {
	for began := time.Now(); ; {
		requests := plan(c.state())
		err := c.proposeAll(ctx, requests, kind.Parallel)
		if err != nil || len(requests) == 0 || !kind.Stepwise || time.Since(began) >= stepwiseSlice {
			return err
		}
	}
}

func (c *copier) proposeAll(ctx context.Context, requests [][]byte, parallel bool) error {
	if parallel {
		var proposals errgroup.Group
		proposals.SetLimit(requestsAtOnce)
		for _, request := range requests {
			proposals.Go(func() error { return c.propose(ctx, request) })
		}
		return proposals.Wait()
	}
	for _, request := range requests {
		if err := c.propose(ctx, request); err != nil {
			return err
		}
	}
	return nil
}

func (c *copier) report(kind *Copy, err error) {
	var text *string
	if err != nil {
		c.logger.Debug("settings not applied yet", "kind", kind.Name, "err", err)
		text = new(err.Error())
	}
	if kind.Name == detectorCopyName {
		c.detectorError.Store(text)
	}
}
