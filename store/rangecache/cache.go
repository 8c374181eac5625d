package rangecache

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/sluice-iot/sluice/internal/lib/lru"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

const (
	// maxAge bounds how long deleted readings remain in the cache.
	maxAge = 24 * time.Hour
	// fileOverhead accounts for the last block of a file, and bounds the number of files.
	fileOverhead = 8 << 10
)

// Config configures a Cache.
type Config struct {
	Dir    string // belongs to the cache alone; created on first use
	Bytes  int64  // limit of its size
	Prefix string // of all keys in the bucket
}

// Extent is a range of one version of an object.
type Extent struct {
	Key      string
	Version  uint64
	From, To int64 // To is exclusive
}

// Cache is safe for concurrent use.
type Cache struct {
	logger *slog.Logger
	cfg    Config
	dir    string // of this instance, below cfg.Dir
	files  *lru.Cache[Extent, file]
	*requester
	hits, unwritten prometheus.Counter
}

type file struct {
	path    string
	fetched time.Time
}

// New does no I/O. reg may be nil.
func New(logger *slog.Logger, reg prometheus.Registerer, cfg Config, objects Bucket) *Cache {
	metrics := promauto.With(reg)
	c := &Cache{
		logger: logger, cfg: cfg, dir: filepath.Join(cfg.Dir, randomName()), files: lru.New[Extent, file](cfg.Bytes),
		requester: newRequester(metrics, objects, cfg.Prefix),
		hits:      counter(metrics, "cache_hits_total", "Ranges of tiered objects that were read from the disk cache."),
		unwritten: counter(metrics, "cache_write_failures_total", "Ranges of tiered objects that could not be written to the disk cache."),
	}
	metrics.NewGaugeFunc(prometheus.GaugeOpts{Name: "sluice_tier_cache_bytes", Help: "Size of the disk cache of tiered objects."},
		func() float64 { return float64(c.files.Weight()) })
	return c
}

func counter(metrics promauto.Factory, name, help string) prometheus.Counter {
	return metrics.NewCounter(prometheus.CounterOpts{Name: "sluice_tier_" + name, Help: help})
}

func randomName() string { return strconv.FormatUint(rand.Uint64(), 36) }

// Run removes the files of earlier processes, and then old ones, until ctx ends.
func (c *Cache) Run(ctx context.Context) {
	entries, _ := os.ReadDir(c.cfg.Dir) // it may not exist yet
	for _, e := range entries {
		if dir := filepath.Join(c.cfg.Dir, e.Name()); dir != c.dir {
			c.remove(file{path: dir})
		}
	}
	for retry.Wait(ctx, time.Hour) {
		c.remove(c.files.DeleteFunc(func(f file) bool { return time.Since(f.fetched) > maxAge-time.Hour })...)
	}
}

// Has reports whether an extent is cached.
func (c *Cache) Has(e Extent) bool {
	_, ok := c.files.Get(e)
	return ok
}

// Open returns a cached extent, which the caller closes, or nil.
func (c *Cache) Open(e Extent) *os.File {
	cached, ok := c.files.Get(e)
	if !ok {
		return nil
	}
	f, err := os.OpenFile(cached.path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // spares four system calls that would set and clear the flag
	if err != nil {
		return nil
	}
	c.hits.Inc()
	return f
}

// Fetch requests an extent, and caches it unless verify fails.
func (c *Cache) Fetch(ctx context.Context, e Extent, verify func([]byte) error) ([]byte, error) {
	b, err := c.Read(ctx, e.Key, e.From, e.To)
	if err != nil {
		return nil, err
	}
	if err := verify(b); err != nil {
		return nil, err
	}
	c.Put(e, b)
	return b, nil
}

// Put caches bytes, which may also be derived from an object.
func (c *Cache) Put(e Extent, b []byte) {
	f := file{filepath.Join(c.dir, randomName()), time.Now()}
	if errors.Join(os.MkdirAll(c.dir, 0o700), os.WriteFile(f.path, b, 0o600)) == nil {
		c.remove(c.files.Put(e, f, int64(len(b))+fileOverhead)...)
	} else {
		c.unwritten.Inc()
		_ = os.Remove(f.path) // it may not have been created
	}
}

func (c *Cache) remove(files ...file) {
	for _, f := range files {
		if err := os.RemoveAll(f.path); err != nil {
			c.logger.Warn("cannot remove a file from the cache of the tier", "err", err)
		}
	}
}
