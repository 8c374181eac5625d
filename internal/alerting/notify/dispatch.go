package notify

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/alerting/alertlog"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	pollEvery    = time.Second
	shardTimeout = 5 * time.Second // more than an election takes
)

// Run sends notifications whenever this node leads the meta group, until ctx ends.
func (s *Service) Run(ctx context.Context) {
	defer s.runWorkers(ctx, nil)
	var seen []*alertlog.Status
	var cleared uint64 // version of the settings at which all shards had no receivers
	for ctx.Err() == nil {
		changed := s.deps.Meta.Watch()
		var poll <-chan time.Time
		if version := s.deps.Meta.State().Settings[receiversKind].Version; version != cleared {
			poll = time.After(pollEvery)
			if !s.deps.Meta.IsLeader() {
				s.runWorkers(ctx, nil)
				seen = nil
			} else {
				s.runWorkers(ctx, s.config().names)
				seen = s.poll(ctx, seen)
				if len(s.config().names) == 0 && !slices.ContainsFunc(seen, func(st *alertlog.Status) bool { return st == nil || len(st.Receivers) > 0 }) {
					cleared = version
				}
			}
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-poll:
		}
	}
}

// runWorkers starts and stops workers so that these receivers have one.
func (s *Service) runWorkers(ctx context.Context, names []string) {
	var stopped []*worker
	s.mu.Lock()
	for name, w := range s.workers {
		if !slices.Contains(names, name) {
			w.cancel()
			stopped = append(stopped, w)
			delete(s.workers, name)
		}
	}
	for _, name := range names {
		if s.workers[name] == nil {
			s.workers[name] = startWorker(ctx, s, name)
		}
	}
	s.mu.Unlock()
	for _, w := range stopped {
		<-w.done
		s.metrics.remove(w.name)
	}
}

// poll returns the last known status of each shard, and wakes the workers if an alert has changed.
func (s *Service) poll(ctx context.Context, seen []*alertlog.Status) []*alertlog.Status {
	if shards := int(s.deps.Meta.State().Shards); len(seen) != shards {
		seen = make([]*alertlog.Status, shards)
	}
	s.eachShard(ctx, uint32(len(seen)), func(ctx context.Context, id telemetry.ShardID) {
		status, err := s.shardStatus(ctx, id)
		if err == nil && !slices.Equal(status.Receivers, s.config().names) {
			if err = s.setReceivers(ctx, id); err == nil {
				status, err = s.shardStatus(ctx, id)
			}
		}
		if err != nil {
			s.logger.Debug("cannot poll alerts", "shard", id, "err", err)
			return
		}
		old := seen[id]
		if seen[id] = status; old == nil || old.Changed != status.Changed {
			s.changes.Add(1)
		}
		if old != nil && status.Dropped > old.Dropped {
			s.metrics.dropped.Add(float64(status.Dropped - old.Dropped))
			s.logger.Error("closed alerts dropped before every receiver had them", "shard", id, "count", status.Dropped-old.Dropped)
		}
	})
	return seen
}

// setReceivers syncs first, because a node that is still replaying its settings would erase the state of newer receivers.
func (s *Service) setReceivers(ctx context.Context, id telemetry.ShardID) error {
	if err := s.deps.Meta.Sync(ctx); err != nil {
		return err
	}
	_, err := s.deps.Shards.Call(ctx, id, alertlog.SetReceivers(s.config().names))
	return err
}

func (s *Service) shardStatus(ctx context.Context, id telemetry.ShardID) (*alertlog.Status, error) {
	response, err := s.deps.Shards.Peek(ctx, id, alertlog.Kind, nil)
	if err != nil {
		return nil, err
	}
	status := new(alertlog.Status)
	return status, json.Unmarshal(response, status)
}

// eachShard calls do for all shards at once, with a timeout, and waits.
func (s *Service) eachShard(ctx context.Context, shards uint32, do func(context.Context, telemetry.ShardID)) {
	ctx, cancel := context.WithTimeout(ctx, shardTimeout)
	defer cancel()
	var running sync.WaitGroup
	for id := range telemetry.ShardID(shards) {
		running.Go(func() { do(ctx, id) })
	}
	running.Wait()
}
