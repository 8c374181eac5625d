package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/parquet"
	"github.com/sluice-iot/sluice/telemetry"
)

// Bucket is what the archive needs of an object store. Its methods may be called
// from any goroutine and may block until ctx ends.
type Bucket interface {
	// List gives the keys below a prefix, in any order.
	List(ctx context.Context, prefix string) ([]string, error)
	// Put makes an object of size bytes durable, whole or not at all.
	Put(ctx context.Context, key string, body io.Reader, size int64) error
	// Try finds out whether Put may make an object of this name, and makes none.
	Try(ctx context.Context, key string) error
}

// Files is the store that is copied.
type Files interface {
	Shards() []telemetry.ShardID
	// Settled is the log index up to which a shard's windows of receipt are over,
	// without gaps.
	Settled(shard telemetry.ShardID, now time.Time) uint64
	// Overdue lists the files that are there although their retention is over.
	Overdue(now time.Time) []parquet.Overdue
	// Export gives a range in pieces that do not overlap; one without a reader has
	// expired.
	Export(ctx context.Context, shard telemetry.ShardID, want store.Range, send func(store.Segment, io.Reader) error) error
}

// Config of an Archiver.
type Config struct {
	Prefix func() string // of all keys, such as "sluice/CLUSTER/"; "" while that is not known
	Every  time.Duration // pause between rounds, default 5 min
	// Leads reports whether this node leads a shard right now, by its quorum's word.
	Leads func(shard telemetry.ShardID) bool
	// Inherited is the last entry that a shard led here had when this node became its leader. It may be nil; see history.go for its use.
	Inherited func(shard telemetry.ShardID) uint64
	// Tiered reports whether the tier uploads the files of a shard instead. It may be nil.
	Tiered func(context.Context, telemetry.ShardID) bool
	// Hold is told what the archive has; nil: nothing waits for it.
	Hold *Hold
}

const everyDefault = 5 * time.Minute

// Archiver copies what its node leads.
type Archiver struct {
	log     *slog.Logger
	metrics *metrics
	cfg     Config
	files   Files
	bucket  Bucket

	// Of the goroutine that makes the rounds.
	gone     map[telemetry.ShardID]uint64 // end of what was told to have expired unarchived
	copied   map[telemetry.ShardID]uint64 // end of the ranges that this process has put, or tried to
	compared map[telemetry.ShardID]bool   // with the log, by this process
	tried    bool                         // the bucket was found to take objects
	led      map[telemetry.ShardID]bool   // in the latest round

	mu      sync.Mutex
	trouble Trouble
}

// Trouble is why the archive does not get what it lacks. The zero value is none.
type Trouble struct {
	Since time.Time
	Err   error     // the first of the latest round: the store's own words
	Loss  time.Time // when rows are first removed without a copy if it goes on; zero: never, or not known
}

// New returns an Archiver; reg may be nil.
func New(logger *slog.Logger, reg prometheus.Registerer, cfg Config, files Files, bucket Bucket) (*Archiver, error) {
	if cfg.Leads == nil || cfg.Prefix == nil {
		return nil, errors.New("archive: Config.Leads and Config.Prefix are required")
	}
	if cfg.Every == 0 {
		cfg.Every = everyDefault
	}
	return &Archiver{log: logger, metrics: newMetrics(reg), cfg: cfg, files: files, bucket: bucket, gone: map[telemetry.ShardID]uint64{}, copied: map[telemetry.ShardID]uint64{}, compared: map[telemetry.ShardID]bool{}}, nil
}

// stepEvery is how often it is looked at what is held back, and at the disk.
const stepEvery = 10 * time.Second

// Run copies until ctx ends.
func (a *Archiver) Run(ctx context.Context) {
	var holding sync.WaitGroup
	defer holding.Wait()
	if a.cfg.Hold != nil {
		holding.Go(func() { // a round may wait for the network for long
			tick := time.NewTicker(stepEvery)
			defer tick.Stop()
			for {
				now := time.Now()
				a.cfg.Hold.Step(now, a.files.Overdue(now))
				a.showLoss(now)
				select {
				case <-ctx.Done():
					return
				case <-tick.C:
				}
			}
		})
	}
	told := ""
	for {
		pause := a.cfg.Every
		if err := a.Round(ctx, time.Now()); err != nil && ctx.Err() == nil {
			a.metrics.failures.Inc()
			if err = a.Trouble().Err; err.Error() != told { // every shard and round may say the same
				told = err.Error()
				a.log.Warn("archive: upload failed, files are kept locally, retrying", "err", err, "advice", Advice(err))
			}
		} else if told != "" {
			told = ""
			a.log.Info("archive: uploads resumed")
		}
		if !a.tried {
			pause = min(pause, stepEvery) // somebody is setting it up, and waits for the alarm to go
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
	}
}

// Round copies what the archive lacks of the shards that this node leads.
func (a *Archiver) Round(ctx context.Context, now time.Time) error {
	prefix := a.cfg.Prefix()
	if prefix == "" {
		return nil
	}
	var errs []error
	fail := func(err error) {
		if err != nil && ctx.Err() == nil {
			if len(errs) == 0 {
				a.fail(now, err)
			}
			errs = append(errs, err)
		}
	}
	fail(a.try(ctx, prefix))
	a.led = map[telemetry.ShardID]bool{}
	for _, shard := range a.files.Shards() {
		if ctx.Err() != nil {
			break
		}
		switch {
		case (a.cfg.Tiered == nil || !a.cfg.Tiered(ctx, shard)) && a.cfg.Leads(shard):
			a.led[shard] = true
			fail(a.shard(ctx, prefix, shard, now))
		case a.cfg.Hold.wants(shard):
			_, _, err := a.list(ctx, prefix, shard, false)
			fail(err)
		}
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	a.foresee()
	if len(errs) == 0 {
		a.metrics.complete.Set(float64(now.Unix()))
		a.fail(now, nil)
	}
	return errors.Join(errs...)
}

// try finds out once whether the bucket can be listed and takes objects: the first copy
// may be a day away, and nobody looks at a new archive for that long.
func (a *Archiver) try(ctx context.Context, prefix string) error {
	if a.tried {
		return nil
	}
	key := prefix + "try"
	if _, err := a.bucket.List(ctx, key); err != nil {
		return fmt.Errorf("list %s: %w", prefix, err)
	}
	if err := a.bucket.Try(ctx, key); err != nil {
		return fmt.Errorf("upload to %s: %w", prefix, err)
	}
	a.tried = true
	return nil
}

// Trouble tells of the first refusal on why nothing is copied.
func (a *Archiver) Trouble() Trouble {
	a.mu.Lock()
	defer a.mu.Unlock()
	t := a.trouble
	if t.Err == nil {
		return Trouble{}
	}
	return t
}

// fail notes why copies do not succeed, nil once they do.
func (a *Archiver) fail(now time.Time, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.trouble.Err == nil {
		a.trouble.Since = now
	}
	a.trouble.Err = err
}

// foresee finds out when rows of the shards led here are first removed without a copy.
func (a *Archiver) foresee() {
	if a.cfg.Hold == nil {
		return
	}
	loss := a.cfg.Hold.loss(a.files.Overdue(farAway), a.led)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.trouble.Loss = loss
}

// farAway is later than the end of any retention.
var farAway = time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)

// showLoss keeps the metric of the time that is left up to date.
func (a *Archiver) showLoss(now time.Time) {
	a.mu.Lock()
	loss := a.trouble.Loss
	a.mu.Unlock()
	left := math.Inf(1)
	if !loss.IsZero() {
		left = loss.Sub(now).Seconds()
	}
	a.metrics.lossLeft.Set(left)
}

// errDeposed ends a round: another node copies the shard from now on.
var errDeposed = errors.New("this node no longer leads the shard")

func (a *Archiver) shard(ctx context.Context, prefix string, shard telemetry.ShardID, now time.Time) error {
	upTo := a.files.Settled(shard, now)
	if upTo == 0 && (a.cfg.Inherited == nil || a.compared[shard]) {
		return nil
	}
	prefix, have, err := a.list(ctx, prefix, shard, true)
	if err != nil {
		return err
	}
	for _, gap := range parquet.Gaps(have, upTo) {
		err := a.files.Export(ctx, shard, gap, func(seg store.Segment, body io.Reader) error {
			err := a.put(ctx, prefix, seg, body)
			if err == nil && body != nil {
				have = append(have, seg.Range())
			}
			return err
		})
		a.cfg.Hold.learn(shard, have)
		if errors.Is(err, errDeposed) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("archive range %v of shard %d: %w", gap, shard, err)
		}
	}
	return nil
}

func folder(prefix string, shard telemetry.ShardID) string {
	return prefix + parquet.FolderName(shard) + "/"
}

// expired tells once of a range whose rows have expired before they were copied.
func (a *Archiver) expired(seg *store.Segment) {
	if seg.To <= a.gone[seg.Shard] {
		return
	}
	a.gone[seg.Shard] = seg.To
	a.metrics.expired.Inc()
	a.log.Error("archive: rows expired before they were archived", "shard", seg.Shard, "from", seg.From, "to", seg.To,
		"received", time.UnixMicro(seg.MaxReceived).UTC())
}

func (a *Archiver) put(ctx context.Context, prefix string, seg store.Segment, body io.Reader) error {
	if body == nil {
		a.expired(&seg)
		return nil
	}
	if !a.cfg.Leads(seg.Shard) {
		return errDeposed
	}
	key := prefix + parquet.Name(seg.Range())
	a.copied[seg.Shard] = max(a.copied[seg.Shard], seg.To)
	if err := a.bucket.Put(ctx, key, body, seg.Bytes); err != nil {
		return fmt.Errorf("put %s: %w", key, err)
	}
	a.tried = true
	a.metrics.objects.Inc()
	a.metrics.bytes.Add(float64(seg.Bytes))
	a.log.Debug("segment archived", "shard", seg.Shard, "path", key, "bytes", seg.Bytes)
	return nil
}
