package queue

import (
	"time"

	"github.com/sluice-iot/sluice/internal/edge"
)

// The values of Config.WhenFull.
const (
	Block      = "block"
	DropOldest = "drop_oldest"
)

// sizeMin holds the log's reserved segments, the journal and a backlog.
const sizeMin = 8 << 20

// defaultKeep covers daily backups, of which the latest may be unusable.
const defaultKeep = 48 * time.Hour

// Config is the section "queue" of the configuration.
type Config struct {
	// MaxSize limits the files of the queue.
	MaxSize edge.Size `yaml:"max_size"`
	// WhenFull is Block or DropOldest.
	WhenFull string `yaml:"when_full"`
	// CommitDelay is the least time between two syncs of the journal. It trades latency for flash wear.
	CommitDelay edge.Duration `yaml:"commit_delay"`
	// KeepDelivered is the time for which delivered batches can refill a restored cluster, as far as MaxSize has room.
	KeepDelivered edge.Duration `yaml:"keep_delivered"`
}

// DefaultConfig returns the defaults.
func DefaultConfig() Config {
	return Config{MaxSize: 1 << 30, WhenFull: Block, KeepDelivered: edge.Duration{Duration: defaultKeep}}
}

// Validate returns all invalid settings.
func (c Config) Validate() (errs edge.FieldErrors) {
	if c.MaxSize < sizeMin {
		errs.Addf("max_size", "is %d bytes, but must be at least 8MiB", c.MaxSize)
	}
	if c.WhenFull != Block && c.WhenFull != DropOldest {
		errs.Addf("when_full", "is %q, but must be %s or %s", c.WhenFull, Block, DropOldest)
	}
	if c.CommitDelay.Duration < 0 || c.CommitDelay.Duration > 5*time.Second {
		errs.Addf("commit_delay", "is %v, but must be from 0s to 5s", c.CommitDelay)
	}
	if c.KeepDelivered.Duration < 0 {
		errs.Addf("keep_delivered", "is %v, but must not be negative", c.KeepDelivered)
	}
	return errs
}
