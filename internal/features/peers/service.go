package peers

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/anomaly/peers"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/shard/detection"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/shard/query/aggregate"
	"github.com/sluice-iot/sluice/shard/query/querymem"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	pollInterval = time.Second
	queryTimeout = 5 * time.Minute
	queryBytes   = 256 << 20
	pageRows     = 200_000
	alarmAfter   = time.Minute
)

// Shards reaches the leaders of the shards. It is implemented by *route.Router.
type Shards interface {
	aggregate.Cluster
	Devices(context.Context, machine.DeviceQuery) ([]machine.Device, error)
	Anomalies(context.Context, anomalies.Filter) ([]telemetry.Anomaly, error)
	PostFindings(context.Context, []telemetry.Anomaly) ([]anomalies.Outcome, error)
	PostQuietFindings(context.Context, []telemetry.Anomaly) ([]anomalies.Outcome, error)
	Call(ctx context.Context, id telemetry.ShardID, request []byte) ([]byte, error)
}

// Deps connect a Service to its node. The functions do not block.
type Deps struct {
	Shards   Shards
	Control  *detection.Control
	Nodes    *noderpc.Nodes
	Settings func() *detection.Settings // nil until they are known
	Leads    func() bool                // whether this node runs the comparisons
	Peers    func() []string            // the reachable nodes, including this one
	Sensors  *sensor.Registry           // may be nil
}

// Service runs the comparisons.
type Service struct {
	Deps
	logger *slog.Logger
	memory *querymem.Pool

	mu      sync.Mutex
	workers map[string]*worker
}

// New returns a service that answers the requests of other nodes.
func New(logger *slog.Logger, deps Deps) *Service {
	s := &Service{Deps: deps, logger: logger, memory: querymem.NewPool(queryBytes, 16), workers: map[string]*worker{}}
	statusMethod.Handle(deps.Nodes, s.localStatus)
	sampleMethod.Handle(deps.Nodes, s.localSample)
	return s
}

// Run returns when ctx has ended and all comparisons have stopped.
func (s *Service) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { s.settleLoop(ctx) })
	for retry.Wait(ctx, pollInterval) {
		s.place(ctx, &running)
	}
}

// place replaces a worker only after it has stopped.
func (s *Service) place(ctx context.Context, running *sync.WaitGroup) {
	var wanted map[string]peers.Comparison
	settings := s.Settings()
	if settings != nil && s.Leads() {
		wanted = settings.Peers
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, w := range s.workers {
		if !reflect.DeepEqual(wanted[name], w.Comparison) || w.subject.Source != peers.SourcePrefix+settings.ComparisonID(name) {
			w.stop()
		}
	}
	for name, c := range wanted {
		if s.workers[name] != nil {
			continue
		}
		id := settings.ComparisonID(name)
		own, stop := context.WithCancel(ctx)
		w := &worker{Service: s, Comparison: c, name: name, subject: c.Subject(id), stop: stop}
		s.workers[name] = w
		running.Go(func() {
			w.run(own)
			if !s.Settings().HasComparisonID(id) { // its last step may have opened alerts after the deletion
				w.record(s.closeAll(ctx, id))
			}
			s.mu.Lock()
			defer s.mu.Unlock()
			delete(s.workers, name)
		})
	}
}

func (s *Service) running() (workers []*worker) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(s.workers)) {
		workers = append(workers, s.workers[name])
	}
	return workers
}

// Alarms names the comparisons that keep failing on this node.
func (s *Service) Alarms() (alarms []alarm.Alarm) {
	for _, w := range s.running() {
		if f := w.failure.Load(); f != nil && time.Since(f.since) > alarmAfter {
			alarms = append(alarms, alarm.New(alarm.PeersFailing, "peers/"+w.name, fmt.Sprintf("comparison %s is failing: %s", w.name, f.text)))
		}
	}
	return alarms
}

// alerts lists those of a source that opened from a time on, as far as the shards have them.
func (s *Service) alerts(ctx context.Context, source string, from int64) (all []telemetry.Anomaly, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	for q := (anomalies.Filter{Source: source, From: from, To: math.MaxInt64, Limit: 5000}); ; {
		page, err := s.Shards.Anomalies(ctx, q)
		if err != nil {
			return nil, fmt.Errorf("list alerts: %w", err)
		}
		if all = append(all, page...); len(page) < q.Limit {
			return all, nil
		}
		q.AfterTime, q.AfterID = page[len(page)-1].Opened, page[len(page)-1].ID
	}
}

func (s *Service) post(ctx context.Context, findings []telemetry.Anomaly) (refused error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	for part := range slices.Chunk(findings, 1000) {
		outcomes, err := s.Shards.PostFindings(ctx, part)
		if err != nil {
			return fmt.Errorf("post alerts: %w", err)
		}
		if slices.Contains(outcomes, anomalies.FindingTooMany) || slices.Contains(outcomes, anomalies.FindingUnstored) {
			refused = errors.New("a shard refuses alerts, because too many are open or not yet stored")
		}
	}
	return refused
}

func (s *Service) closeAll(ctx context.Context, name string) error {
	list, err := s.alerts(ctx, peers.SourcePrefix+name, math.MinInt64)
	if err != nil {
		return err
	}
	list = slices.DeleteFunc(list, func(a telemetry.Anomaly) bool { return a.Closed != 0 })
	for i := range list {
		list[i].Closed = now()
		list[i].EndReason = telemetry.EndRuleDeleted
	}
	return s.post(ctx, list)
}
