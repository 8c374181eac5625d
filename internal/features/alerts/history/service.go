package history

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/store/alertquery"
	"github.com/sluice-iot/sluice/telemetry"
)

// Cluster reaches the leaders of the shards.
type Cluster interface {
	// WithLayout calls read, and fails if the cluster was resized meanwhile.
	WithLayout(ctx context.Context, read func(shards, groups uint32) error) error
	// AskAlerts sends a request to Serve.
	AskAlerts(ctx context.Context, shard telemetry.ShardID, request []byte, use func(frame []byte) error) error
	// AcknowledgeAll reports for each alert whether its shard still lists it.
	AcknowledgeAll(ctx context.Context, list []telemetry.Anomaly, user string) ([]anomalies.Outcome, error)
}

// Layout is the number of shards.
type Layout struct {
	Shards uint32 // that have devices
	Groups uint32 // including those that only keep files from before a resize
}

// call is a request to one shard.
type call struct {
	shard  telemetry.ShardID
	alerts []telemetry.Anomaly
}

func (l Layout) all() (calls []call) {
	for id := range l.Groups {
		calls = append(calls, call{shard: telemetry.ShardID(id)})
	}
	return calls
}

func (l Layout) listing(q *alertquery.Query) []call {
	if q.Device == "" || strings.HasPrefix(q.Device, anomalies.GroupOf("")) { // an alert group has parts in all shards
		return l.all()
	}
	return []call{{shard: telemetry.ShardOf(q.Device, l.Shards)}}
}

func (l Layout) reviewing(list []telemetry.Anomaly) (calls []call) {
	byShard := map[telemetry.ShardID][]telemetry.Anomaly{}
	for i := range list {
		shard := telemetry.ShardOf(list[i].Device, l.Shards)
		byShard[shard] = append(byShard[shard], list[i])
	}
	for shard, alerts := range byShard {
		for part := range slices.Chunk(alerts, frameAlerts) {
			calls = append(calls, call{shard, part})
		}
	}
	return calls
}

// Service lists, counts and acknowledges the alerts of a cluster. It has no state.
type Service struct {
	Cluster Cluster
	// Earlier returns the shards that a device was in before resizes.
	Earlier func(device string) []telemetry.ShardID
	// Database returns closed alerts. It is nil with the embedded store.
	Database func(context.Context, alertquery.Query) ([]telemetry.Anomaly, error)
}

// Result is one page of alerts.
type Result struct {
	Alerts  []telemetry.Anomaly
	Warning string // why closed alerts may be missing
}

const (
	// callsAtOnce bounds the pages that shards hold for one query.
	callsAtOnce = 8
	// storeTimeout leaves time to return the listed alerts if the store hangs.
	storeTimeout = 10 * time.Second
	// storePageMin saves round trips once a review has rejected alerts.
	storePageMin = 2000
)

// List returns the first q.Limit alerts of a query.
func (s *Service) List(ctx context.Context, q alertquery.Query) (Result, error) {
	return s.list(ctx, q, q.NeedsStore())
}

func (s *Service) list(ctx context.Context, q alertquery.Query, withStore bool) (result Result, err error) {
	err = s.withLayout(ctx, func(l Layout) error {
		page := alertquery.NewPage(q)
		if err := s.collect(ctx, opList, l.listing(&q), page); err != nil {
			return err
		}
		if withStore {
			if err := s.addStored(ctx, l, page); err != nil {
				result.Warning = "older closed alerts are missing, because the store did not answer: " + err.Error()
			}
		}
		result.Alerts = page.Alerts()
		return nil
	})
	return result, err
}

func (s *Service) addStored(ctx context.Context, l Layout, page *alertquery.Page) error {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	for q := page.Query; ; q.Limit = max(q.Limit, storePageMin) {
		found := page.Alerts()
		if len(q.IDs) > 0 && len(found) >= len(q.IDs) {
			return nil
		}
		if len(found) == page.Query.Limit { // the page is full, so only newer alerts can enter
			last := &found[len(found)-1]
			if q.OpenedFrom = last.Opened; !q.Admits(last) {
				return nil
			}
		}
		stored, more, err := s.stored(ctx, l, q)
		if err == nil {
			err = s.collect(ctx, opReview, l.reviewing(stored), page)
		}
		if err != nil || !more {
			return err
		}
		q.After = new(alertquery.PositionOf(&stored[len(stored)-1]))
	}
}

func (s *Service) stored(ctx context.Context, l Layout, q alertquery.Query) (list []telemetry.Anomaly, more bool, err error) {
	if s.Database != nil {
		list, err = s.Database(ctx, q)
		return list, len(list) == q.Limit, err
	}
	calls := l.listing(&q)
	if len(calls) == 1 && q.Device != "" {
		for _, shard := range s.Earlier(q.Device) {
			calls = append(calls, call{shard: shard})
		}
	}
	page, moved := alertquery.NewPage(q), alertquery.NewPage(q)
	err = s.ask(ctx, opFiles, &q, calls, eachAlert(func(shard telemetry.ShardID, a *telemetry.Anomaly) {
		if shard == telemetry.ShardOf(a.Device, l.Shards) {
			page.Add(a)
		} else {
			moved.Add(a)
		}
	}))
	for _, a := range moved.Alerts() { // last, because the current shard may have a later version
		page.Add(&a)
	}
	list = page.Alerts()
	return list, len(list) == q.Limit, err
}

func (s *Service) collect(ctx context.Context, op operation, calls []call, page *alertquery.Page) error {
	return s.ask(ctx, op, &page.Query, calls, eachAlert(func(_ telemetry.ShardID, a *telemetry.Anomaly) { page.Add(a) }))
}

type frameHandler func(telemetry.ShardID, []byte) error

func eachAlert(use func(telemetry.ShardID, *telemetry.Anomaly)) frameHandler {
	return func(shard telemetry.ShardID, frame []byte) error {
		in := wire.NewReader(frame)
		list := anomalies.ReadList(in)
		if in.Err() != nil {
			return fmt.Errorf("decode alerts of shard %d: %w", shard, in.Err())
		}
		for i := range list {
			use(shard, &list[i])
		}
		return nil
	}
}

// ask makes the calls concurrently, and hands over one frame at a time.
func (s *Service) ask(ctx context.Context, op operation, q *alertquery.Query, calls []call, use frameHandler) error {
	var mu sync.Mutex
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(callsAtOnce)
	for _, c := range calls {
		group.Go(func() error {
			request, err := encodeRequest(op, q, c.alerts)
			if err != nil {
				return err
			}
			return s.Cluster.AskAlerts(ctx, c.shard, request, func(frame []byte) error {
				mu.Lock()
				defer mu.Unlock()
				return use(c.shard, frame)
			})
		})
	}
	return group.Wait()
}

func (s *Service) withLayout(ctx context.Context, read func(Layout) error) error {
	return s.Cluster.WithLayout(ctx, func(shards, groups uint32) error { return read(Layout{shards, groups}) })
}
