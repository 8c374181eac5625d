package node

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestOneBucketServesWhoAsksForIt(t *testing.T) {
	cfg := Defaults()
	cfg.Archive.Enabled, cfg.Firmware.InBucket = true, true
	if err := cfg.Validate(); err == nil || strings.Count(err.Error(), "needs a bucket") != 2 {
		t.Errorf("without a bucket: %v", err)
	}
	cfg.Bucket.Endpoint, cfg.Bucket.Name, cfg.Bucket.Prefix = "https://s3.example.net", "fleet", "/site"
	if a, f := cfg.ArchiveBucket(), cfg.firmwareBucket(); a.Name != "fleet" || f.Name != "fleet" || a.Folder() != "site/" {
		t.Errorf("archive in %+v, firmware in %+v", a, f)
	}
	cfg.Archive.Endpoint, cfg.Archive.Bucket, cfg.Firmware.InBucket = "https://other.example.net", "cold", false
	if a, f := cfg.ArchiveBucket(), cfg.firmwareBucket(); a.Name != "cold" || f.Endpoint != "" {
		t.Errorf("archive in %+v, firmware in %+v; want a bucket of its own, and none", a, f)
	}
}

func TestUnusableTierIsRefused(t *testing.T) {
	for want, change := range map[string]func(*Config){
		"needs a bucket":               func(c *Config) { c.Bucket.Endpoint = "" },
		"shorter than store.retention": func(c *Config) { c.Store.Retention = time.Hour },
		"class DEEP_ARCHIVE":           func(c *Config) { c.Bucket.Headers = []string{"x-amz-storage-class: DEEP_ARCHIVE"} },
	} {
		c := Config{Bucket: BucketConfig{Endpoint: "http://127.0.0.1:9", Name: "fleet"}, Store: StoreConfig{LocalRetention: time.Hour}}
		if change(&c); !strings.Contains(fmt.Sprint(c.Validate()), want) {
			t.Errorf("got %v, want %q", c.Validate(), want)
		}
	}
}
