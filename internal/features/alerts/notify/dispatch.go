package notify

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/features/alerts/alertlog"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	pollEvery     = time.Second
	idlePollEvery = time.Minute     // without receivers, for those that a restore has left in the shards
	shardTimeout  = 5 * time.Second // more than an election takes
	// standInAfter is the time without a leader after which another node sends the cluster alarms.
	standInAfter = 10 * time.Second
)

// shardState is the result of polling a shard.
type shardState struct {
	status  *alertlog.Status // the last known; nil: none
	down    bool
	polling bool
}

// Run sends notifications whenever this node leads the meta group, until ctx ends.
func (s *Service) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	defer s.runWorkers(ctx, nil)
	running.Go(func() { s.followWebhook(ctx) })
	running.Go(func() { s.alarms.run(ctx) })
	hadLeader, polled := time.Now(), time.Now()
	for ctx.Err() == nil {
		changed, leads := s.deps.Meta.Watch(), s.deps.Meta.IsLeader()
		if s.deps.Meta.Leader() != "" {
			hadLeader = time.Now()
		}
		standsIn := time.Since(hadLeader) >= standInAfter && s.deps.StandsIn()
		var names []string
		switch {
		case leads:
			names = s.namesIn(s.config(), nil)
			if len(names) > 0 || !s.cleared() || s.noBuiltIn.Load() && time.Since(polled) >= idlePollEvery {
				polled = time.Now()
				s.poll(ctx, &running)
			}
		case standsIn:
			names = s.config().alarmReceivers()
		}
		s.runWorkers(ctx, names)
		s.setRole(leads, standsIn)
		select {
		case <-ctx.Done():
		case <-changed:
		case <-time.After(pollEvery):
		}
	}
}

func (s *Service) setRole(leads, standsIn bool) {
	s.sends.Store(leads || standsIn)
	s.mu.Lock()
	defer s.mu.Unlock()
	if !leads {
		s.shardStates = nil
	}
}

// namesIn returns the sorted names of all receivers. It keeps current ones while their existence is unknown.
func (s *Service) namesIn(c *config, current []string) []string {
	names := slices.Clone(c.names)
	if c.receiversVersion == 0 { // a restore brings back the shards before the settings
		names = slices.DeleteFunc(slices.Clone(current), func(name string) bool { return name == alertlog.Webhook })
	}
	if s.builtIn.Load() != nil || !s.noBuiltIn.Load() && slices.Contains(current, alertlog.Webhook) {
		names = append(names, alertlog.Webhook)
	}
	slices.Sort(names)
	return names
}

// receiverNamed returns nil if this node cannot read the receiver.
func (s *Service) receiverNamed(name string) *receiver {
	if name == alertlog.Webhook {
		return s.builtIn.Load()
	}
	return s.config().receivers[name]
}

// cleared reports whether no shard is expected to have receivers.
func (s *Service) cleared() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.shardStates == nil {
		return s.deps.Meta.State().Settings[receiversKind].Version == 0
	}
	return !slices.ContainsFunc(s.shardStates, func(shard *shardState) bool {
		return shard.polling || shard.status == nil || len(shard.status.Receivers) > 0
	})
}

// runWorkers starts and stops workers so that these receivers have one.
func (s *Service) runWorkers(ctx context.Context, names []string) {
	var stopped []*worker
	s.mu.Lock()
	for name, w := range s.workers {
		if !slices.Contains(names, name) || w.id != s.config().idOf(name) {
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

// poll starts to read the status of each shard. It does not wait, so that a shard without a leader delays no other.
func (s *Service) poll(ctx context.Context, running *sync.WaitGroup) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if shards := int(s.deps.Meta.State().Shards); len(s.shardStates) != shards {
		s.shardStates = nil
		for range shards {
			s.shardStates = append(s.shardStates, &shardState{})
		}
	}
	for id, shard := range s.shardStates {
		if !shard.polling {
			shard.polling = true
			running.Go(func() { s.pollShard(ctx, telemetry.ShardID(id), shard) })
		}
	}
}

// pollShard wakes the workers if an alert has changed.
func (s *Service) pollShard(ctx context.Context, id telemetry.ShardID, shard *shardState) {
	status, err := s.syncShard(ctx, id)
	s.mu.Lock()
	old := shard.status
	*shard = shardState{status: cmp.Or(status, old), down: status == nil}
	s.mu.Unlock()
	if err != nil {
		s.logger.Debug("cannot poll alerts", "shard", id, "err", err)
	}
	if status == nil {
		return
	}
	if old == nil || old.Changed != status.Changed || old.Epoch != status.Epoch {
		s.changes.Add(1)
	}
	if old != nil && status.Dropped > old.Dropped {
		s.metrics.dropped.Add(float64(status.Dropped - old.Dropped))
		s.logger.Error("closed alerts dropped before every receiver had them", "shard", id, "count", status.Dropped-old.Dropped,
			"devices", nameLosses(status.Loss, len(status.Loss.Devices)))
	}
}

// syncShard gives a shard the current receivers. It returns the shard's status if it has one, even with an error.
func (s *Service) syncShard(ctx context.Context, id telemetry.ShardID) (*alertlog.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, shardTimeout)
	defer cancel()
	status, err := s.shardStatus(ctx, id)
	if err != nil {
		return nil, err
	}
	var request []byte
	switch {
	case !slices.Equal(status.Receivers, s.receiverIDs(status.Receivers)):
		// A node that is still replaying its settings would erase the state of newer receivers.
		if err := s.deps.Meta.Sync(ctx); err != nil {
			return status, err
		}
		request = alertlog.SetReceivers(s.receiverIDs(status.Receivers))
	case status.Outdated && len(status.Receivers) > 0:
		request = alertlog.Record(status.Receivers[0], 0, nil)
	default:
		return status, nil
	}
	if _, err := s.deps.Shards.Call(ctx, id, request); err != nil {
		return status, err
	}
	return s.shardStatus(ctx, id)
}

func (s *Service) shardStatus(ctx context.Context, id telemetry.ShardID) (*alertlog.Status, error) {
	response, err := s.deps.Shards.Peek(ctx, id, alertlog.Kind, nil)
	if err != nil {
		return nil, err
	}
	status := new(alertlog.Status)
	return status, json.Unmarshal(response, status)
}

// shardSource is the alert log of a shard. It fails at once while polls fail, so that workers do not wait for it.
type shardSource struct {
	*Service
	id telemetry.ShardID
}

func (s shardSource) check() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if int(s.id) >= len(s.shardStates) || s.shardStates[s.id].down {
		return fmt.Errorf("shard %d is unavailable", s.id)
	}
	return nil
}

func (s shardSource) query(ctx context.Context, request []byte) ([]byte, error) {
	if err := s.check(); err != nil {
		return nil, err
	}
	return s.deps.Shards.Peek(ctx, s.id, alertlog.Kind, request)
}

func (s shardSource) call(ctx context.Context, request []byte) error {
	if err := s.check(); err != nil {
		return err
	}
	_, err := s.deps.Shards.Call(ctx, s.id, request)
	return err
}

// awaitRegistration waits for a few seconds until all shards that are up know a receiver. Its first notification then has the
// most severe alert of the cluster.
func (s *Service) awaitRegistration(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(ctx, shardTimeout)
	defer cancel()
	pending := func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return slices.ContainsFunc(s.shardStates, func(shard *shardState) bool {
			return !shard.down && (shard.status == nil || !slices.Contains(shard.status.Receivers, name))
		})
	}
	for pending() && retry.Wait(ctx, 50*time.Millisecond) {
	}
}

// inParallel calls do n times at once, with the timeout for shards, and waits.
func inParallel(ctx context.Context, n int, do func(ctx context.Context, i int)) {
	ctx, cancel := context.WithTimeout(ctx, shardTimeout)
	defer cancel()
	var running sync.WaitGroup
	for i := range n {
		running.Go(func() { do(ctx, i) })
	}
	running.Wait()
}
