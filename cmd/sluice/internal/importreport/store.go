package importreport

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/internal/features/importer"
	"github.com/sluice-iot/sluice/internal/features/retention"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// flushStallMax is several times the default pause between flushes of late readings.
	flushStallMax = 30 * time.Second
	flushPoll     = 250 * time.Millisecond
)

// clusterStore implements importer.Store with the HTTP API.
type clusterStore struct {
	client *client.Client
	keeps  map[string]time.Duration // the shortest retention by sensor; "" applies to all
}

// OpenStore returns the store of a target, or nil if only its brokers are known.
func OpenStore(ctx context.Context, flags connect.APIFlags, target connect.PublishTarget) (importer.Store, error) {
	if target.Cluster == "" {
		return nil, nil
	}
	s := &clusterStore{keeps: map[string]time.Duration{"": target.Retention}}
	return s, flags.With(func(cl *client.Client) error {
		s.client = cl // Close only drops idle connections
		list, err := cl.RetentionRules(ctx)
		if err != nil && !errors.Is(err, v1.ErrNotFound) {
			return fmt.Errorf("read retention rules: %w", err)
		}
		for _, rule := range list.Rules {
			keep, err := retention.ParseKeep(rule.Keep)
			if err != nil {
				return err
			}
			if shortest := s.keeps[rule.Sensor]; keep != store.Forever && (shortest == 0 || time.Duration(keep) < shortest) {
				s.keeps[rule.Sensor] = time.Duration(keep)
			}
		}
		return nil
	})
}

// MayExpire implements importer.Store.
func (s *clusterStore) MayExpire(sensor string, at time.Time) bool {
	exceeds := func(keep time.Duration) bool { return keep > 0 && time.Since(at) > keep }
	return exceeds(s.keeps[""]) || exceeds(s.keeps[sensor])
}

// Readings implements importer.Store.
func (s *clusterStore) Readings(ctx context.Context, devices []string, from, to time.Time) iter.Seq2[importer.StoredReading, error] {
	return func(yield func(importer.StoredReading, error) bool) {
		for r, err := range s.client.DevicesReadings(ctx, client.ReadingsQuery{Devices: devices, From: from, To: to, Include: telemetry.QualityMarked}) {
			key := telemetry.Key{Sensor: r.Sensor, Status: r.Status, IsText: r.Text != nil}
			if key.Status == telemetry.StatusInvalid { // it is stored as good
				key.Status = telemetry.StatusGood
			}
			if key.IsText {
				key.Text = *r.Text
			}
			stored := importer.StoredReading{Device: r.DeviceID, Micros: int64(r.Time), Key: key, Value: float64(r.Value)}
			if errors.As(err, new(*client.UnknownDevicesError)) || !yield(stored, err) {
				return
			}
		}
	}
}

// Settle implements importer.Store. Only a database rejects rows, and only when they are flushed.
func (s *clusterStore) Settle(ctx context.Context) error {
	status, err := s.client.Status(ctx)
	if err != nil || status.Store != "postgres" {
		return err
	}
	waiting := map[telemetry.ShardID]v1.Shard{}
	for _, shard := range status.Shards {
		waiting[shard.ID] = shard
	}
	stallMax := flushStallMax + time.Duration(status.BatchWindowSeconds*float64(time.Second))
	for deadline := time.Now().Add(stallMax); time.Now().Before(deadline); {
		advanced, err := s.removeFlushed(ctx, waiting)
		if err != nil || len(waiting) == 0 {
			return err
		}
		if advanced {
			deadline = time.Now().Add(stallMax)
		}
		if err := retry.Sleep(ctx, flushPoll); err != nil {
			return err
		}
	}
	return fmt.Errorf("%d shards have written nothing to the database for %v: see sluice status", len(waiting), stallMax)
}

// removeFlushed removes the shards that have nothing pending up to their recorded commit index. It
// reports whether any advanced.
func (s *clusterStore) removeFlushed(ctx context.Context, waiting map[telemetry.ShardID]v1.Shard) (advanced bool, _ error) {
	status, err := s.client.Status(ctx)
	if err != nil {
		return false, err
	}
	ledger, err := s.client.Ledger(ctx)
	if err != nil {
		return false, err
	}
	for _, shard := range ledger.Shards {
		if shard.Pending == 0 {
			delete(waiting, shard.ID)
		}
	}
	for _, now := range status.Shards {
		shard, ok := waiting[now.ID]
		if !ok || now.Leader == "" {
			continue
		}
		if shard.Leader == "" { // its commit index was unknown
			shard = now
		}
		advanced = advanced || now.Durable > shard.Durable
		shard.Durable = now.Durable
		waiting[now.ID] = shard
		if now.Durable >= shard.Committed {
			delete(waiting, now.ID)
		}
	}
	return advanced, nil
}
