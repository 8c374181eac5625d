package feed

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/feed"
	"github.com/sluice-iot/sluice/shard/tail"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// Router reaches the leaders of the shards. It is implemented by *route.Router.
type Router interface {
	Feed(context.Context, telemetry.ShardID, tail.Request) (tail.Response, error)
}

// Cluster is the state of the cluster that a Service depends on.
type Cluster struct {
	Shards uint32 // that devices are hashed to
	Groups uint32 // including those that a merge has retired, which still have records
}

// Config connects a Service to its node. Its functions do not block.
type Config struct {
	Cluster func() Cluster
	Leads   func(telemetry.ShardID) bool // whether this node leads a shard
	// Retention returns the shortest time for which readings are kept, or 0 if they are kept for ever.
	Retention func() time.Duration
}

// shardsAtOnce bounds the concurrent requests of one call.
const shardsAtOnce = 32

// Service is the feed as one node serves it.
type Service struct {
	logger  *slog.Logger
	cfg     Config
	router  Router
	metrics *metrics
	alarms  atomic.Pointer[[]alarm.Alarm]
}

// New returns a service. Its lag metrics and alarms need Run.
func New(logger *slog.Logger, reg prometheus.Registerer, cfg Config, router Router) *Service {
	return &Service{logger: logger, cfg: cfg, router: router, metrics: newMetrics(reg)}
}

// Led lists the shards that this node leads, including retired ones. A reader on every node that reads these covers the feed.
func (s *Service) Led() (ids []telemetry.ShardID) {
	return slices.DeleteFunc(s.cfg.Cluster().all(), func(id telemetry.ShardID) bool { return !s.cfg.Leads(id) })
}

func (c Cluster) all() []telemetry.ShardID {
	ids := make([]telemetry.ShardID, c.Groups)
	for i := range ids {
		ids[i] = telemetry.ShardID(i)
	}
	return ids
}

// cluster returns an error unless the cluster can serve the feed.
func (s *Service) cluster() (Cluster, error) {
	c := s.cfg.Cluster()
	if c.Shards == 0 {
		return c, fmt.Errorf("the cluster is not initialised: %w", store.ErrUnavailable)
	}
	return c, nil
}

func (s *Service) begin(consumer string) (Cluster, error) {
	if err := feed.CheckName(consumer); err != nil {
		return Cluster{}, err
	}
	return s.cluster()
}

// ask sends a request to one shard. A shard that a resize has prepared but not used lacks the consumers, and has no records.
func (s *Service) ask(ctx context.Context, c Cluster, id telemetry.ShardID, q tail.Request) (tail.Response, error) {
	if uint32(id) >= c.Groups {
		return tail.Response{}, problemError(tail.Forked, q.Consumer, id)
	}
	a, err := s.router.Feed(ctx, id, q)
	switch {
	case errors.Is(err, device.ErrNotFound) && uint32(id) >= c.Shards && q.Position.Epoch == 0:
		return tail.Response{}, nil
	case errors.Is(err, device.ErrNotFound):
		return a, notFoundError{q.Consumer, fmt.Sprintf(" in shard %d", id)}
	case err == nil && a.Problem != 0:
		return a, problemError(a.Problem, q.Consumer, id)
	}
	return a, err
}

// each calls do for some shards concurrently, and returns the error of the first that fails.
func each(ids []telemetry.ShardID, do func(telemetry.ShardID) error) error {
	var all errgroup.Group
	all.SetLimit(shardsAtOnce)
	errs := make([]error, len(ids))
	for i, id := range ids {
		all.Go(func() error { errs[i] = do(id); return nil })
	}
	_ = all.Wait() // the errors are in errs
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

// Start is where a consumer begins to read.
type Start bool

// The starts.
const (
	Latest   Start = false // after the records accepted so far
	Earliest Start = true  // at the oldest record that is available
)

// Create adds a consumer. It leaves an existing one unchanged, and completes one whose creation has failed.
func (s *Service) Create(ctx context.Context, consumer string, from Start) error {
	return s.tell(ctx, tail.Request{Op: tail.OpCreate, Consumer: consumer, Earliest: bool(from)})
}

// Seek repositions a consumer. Its cursors become stale.
func (s *Service) Seek(ctx context.Context, consumer string, to Start) error {
	return s.tell(ctx, tail.Request{Op: tail.OpSeek, Consumer: consumer, Earliest: bool(to)})
}

func (s *Service) tell(ctx context.Context, q tail.Request) error {
	c, err := s.begin(q.Consumer)
	if err != nil {
		return err
	}
	return each(c.all(), func(id telemetry.ShardID) error {
		_, err := s.ask(ctx, c, id, q)
		return err
	})
}

// Delete removes a consumer from every shard that has it.
func (s *Service) Delete(ctx context.Context, consumer string) error {
	c, err := s.begin(consumer)
	if err != nil {
		return err
	}
	var found atomic.Bool
	err = each(c.all(), func(id telemetry.ShardID) error {
		_, err := s.router.Feed(ctx, id, tail.Request{Op: tail.OpDelete, Consumer: consumer})
		if errors.Is(err, device.ErrNotFound) {
			return nil
		}
		found.Store(true)
		return err
	})
	if !found.Load() {
		return fmt.Errorf("consumer %q: %w", consumer, device.ErrNotFound)
	}
	return err
}

// AcceptLoss moves a consumer past the records that were dropped directly after its committed position. It returns the
// shards that had any.
func (s *Service) AcceptLoss(ctx context.Context, consumer string) (shards []telemetry.ShardID, err error) {
	c, err := s.begin(consumer)
	if err != nil {
		return nil, err
	}
	var mu sync.Mutex
	err = each(c.all(), func(id telemetry.ShardID) error {
		_, err := s.ask(ctx, c, id, tail.Request{Op: tail.OpAcceptLoss, Consumer: consumer})
		if !errors.Is(err, ErrDropped) {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		shards = append(shards, id)
		return nil
	})
	slices.Sort(shards)
	return shards, err
}

// Commit durably moves a consumer forward to a cursor. It never moves one back, and is harmless to repeat. After an error,
// some shards may have moved.
func (s *Service) Commit(ctx context.Context, consumer string, cursor Cursor) error {
	c, err := s.begin(consumer)
	if err != nil {
		return err
	}
	return each(slices.Sorted(maps.Keys(cursor.positions)), func(id telemetry.ShardID) error {
		_, err := s.ask(ctx, c, id, tail.Request{Op: tail.OpCommit, Consumer: consumer, Position: cursor.positions[id]})
		return err
	})
}
