package repair

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/alertquery"
	"github.com/sluice-iot/sluice/store/parquet"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/telemetry"
)

// Peers are the nodes with the other replicas.
type Peers interface {
	// Replicas lists the peers that have a replica of a shard, without this node.
	Replicas(telemetry.ShardID) []string
	Connected(peer string) bool
	// Open has a peer's Store answer with Send.
	Open(ctx context.Context, peer string, id telemetry.ShardID, want []byte) (io.ReadWriteCloser, error)
	// Durable is up to which entry each peer that answers has written the rows of a shard.
	Durable(context.Context, telemetry.ShardID) (map[string]uint64, error)
}

// Host runs the replicas of this node.
type Host interface {
	Stored() map[telemetry.ShardID]uint64 // up to which entry the log counts on the store
	Building() bool                       // whether some wait for rows
	Fetched(segments int)
}

// Store is the embedded store as the shards of a node want it, see shard.LocalStore.
type Store struct {
	*parquet.Store
	logger *slog.Logger
	fail   func(error)
	peers  Peers // these two are set before anything is found absent
	host   Host

	verified atomic.Bool // what an earlier incarnation has left was read back

	mu     sync.Mutex
	absent map[telemetry.ShardID]*absence
}

// New returns a Store. fail gets the error after which nobody knows what the disk holds.
func New(logger *slog.Logger, files *parquet.Store, fail func(error)) *Store {
	return &Store{Store: files, logger: logger, fail: fail, absent: map[telemetry.ShardID]*absence{}}
}

// Write implements shard.LocalStore.
func (s *Store) Write(ctx context.Context, b *telemetry.Batch) ([16]byte, error) {
	seg, err := s.Store.Write(ctx, b)
	if errors.Is(err, parquet.ErrCorrupt) { // of the file that holds the range already: the next attempt writes it
		err = s.damaged(ctx, err)
	}
	if errors.Is(err, parquet.ErrSync) {
		s.fail(err)
	}
	return seg.Digest, err
}

// Digest implements shard.LocalStore.
func (s *Store) Digest(id telemetry.ShardID, from, to uint64) ([16]byte, bool) {
	seg, ok, err := s.Find(context.Background(), id, from, to)
	if seg.Erased > 0 {
		seg.Digest = [16]byte{}
	}
	return seg.Digest, ok && err == nil // Write says what is wrong
}

// Delete implements erase.Store.
func (s *Store) Delete(ctx context.Context, id telemetry.ShardID, list []telemetry.Deletion, upTo uint64) error {
	err := s.Store.Delete(ctx, id, list, upTo)
	if errors.Is(err, parquet.ErrSync) {
		s.fail(err)
	}
	return err
}

// DeleteRanges implements erase.Store.
func (s *Store) DeleteRanges(ctx context.Context, id telemetry.ShardID, list []telemetry.RangeDeletion) error {
	err := s.Store.DeleteRanges(ctx, id, list)
	if errors.Is(err, parquet.ErrSync) {
		s.fail(err)
	}
	return err
}

// ApplyRules is that of the files, with fatal errors reported.
func (s *Store) ApplyRules(ctx context.Context, id telemetry.ShardID, e *store.Expiry, stored, deleted uint64) (uint64, error) {
	rows, err := s.Store.ApplyRules(ctx, id, e, stored, deleted)
	if errors.Is(err, parquet.ErrSync) {
		s.fail(err)
	}
	return rows, err
}

// Read implements shard.LocalStore. A damaged segment is taken out of the store
// and fetched from a peer; until then its rows are unavailable, not missing.
func (s *Store) Read(ctx context.Context, id telemetry.ShardID, upTo uint64, q store.Query) ([]store.Point, uint64, error) {
	points, covered, err := s.Store.Read(ctx, id, upTo, q)
	return points, covered, s.damaged(ctx, err)
}

// Alerts is Read for closed alerts.
func (s *Store) Alerts(ctx context.Context, id telemetry.ShardID, upTo uint64, q alertquery.Query, current alertquery.Attribute) ([]telemetry.Anomaly, error) {
	list, err := s.Store.Alerts(ctx, id, upTo, q, current)
	return list, s.damaged(ctx, err)
}

// PlanScan is Read for a scan.
func (s *Store) PlanScan(ctx context.Context, id telemetry.ShardID, upTo uint64, r *scan.Request, deleted scan.Deletions) (scan.Stored, error) {
	plan, err := s.Store.PlanScan(ctx, id, upTo, r, deleted)
	for i, page := range plan.Pages {
		plan.Pages[i].Load = func(ctx context.Context, rows *scan.Rows) error { return s.damaged(ctx, page.Load(ctx, rows)) }
	}
	return plan, s.damaged(ctx, err)
}

// Aggregate implements shard.LocalStore, like Read.
func (s *Store) Aggregate(ctx context.Context, id telemetry.ShardID, upTo uint64, q store.Aggregate, fresh []store.Point) ([]store.Bucket, uint64, error) {
	buckets, covered, err := s.Store.Aggregate(ctx, id, upTo, q, fresh)
	return buckets, covered, s.damaged(ctx, err)
}

// Known implements shard.LocalStore, like Read.
func (s *Store) Known(ctx context.Context, b *telemetry.Batch) ([]bool, error) {
	known, err := s.Store.Known(ctx, b)
	return known, s.damaged(ctx, err)
}

// damaged sets the segment aside that an error is about.
func (s *Store) damaged(ctx context.Context, err error) error {
	var damage *parquet.CorruptError
	if !errors.As(err, &damage) {
		return err
	}
	aside := s.SetAside(ctx, store.Segment{Shard: damage.Shard, From: damage.From, To: damage.To}, damage)
	if errors.Is(aside, parquet.ErrNotFound) {
		aside = nil // somebody else met it first
	}
	return fmt.Errorf("%w: %w", store.ErrUnavailable, errors.Join(err, aside))
}
