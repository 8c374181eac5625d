package node

import (
	"testing"
	"time"
)

func TestShortRetentionNeedsNoSecondSetting(t *testing.T) {
	const day = 24 * time.Hour
	for retention, want := range map[time.Duration]time.Duration{0: 7 * day, 30 * day: 7 * day, 7 * day: 84 * time.Hour, 3 * day: 36 * time.Hour, time.Hour: 0} {
		cfg := defaultConfig()
		cfg.Store.Database = "postgres://db.example.com/telemetry"
		cfg.Store.Retention = retention
		if got := databaseConfig(&cfg); got.Validate() != nil || got.CompressAfter != want {
			t.Errorf("retention %v: compress after %v, want %v: %v", retention, got.CompressAfter, want, got.Validate())
		}
	}
}
