package node

import (
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/store/bucket"
)

// BucketConfig names a bucket of an S3-compatible store.
type BucketConfig struct {
	// Object store URL, `https://HOST[:PORT]`. Use `http://` only on private networks.
	Endpoint string `yaml:"endpoint" zero:"none"`
	// Name of an existing bucket.
	Name string `yaml:"name" zero:"none"`
	// Bucket region.
	Region string `yaml:"region" zero:"detected"`
	// Object key prefix.
	Prefix string `yaml:"prefix" zero:"none"`
	// Access key with list, put, get and delete permissions ([credentials](../guides/archive.md#credentials)).
	AccessKey string `yaml:"access_key" zero:"from the environment"`
	// Secret access key.
	SecretKey string `yaml:"secret_key" zero:"from the environment"`
	// Extra object headers, as `NAME: VALUE` ([examples](../guides/archive.md#upload-headers)).
	Headers []string `yaml:"headers" zero:"none"`
	// Addressing style: `virtual`, `path` or `auto`. `auto` is virtual for AWS, Google and Alibaba, and path otherwise.
	Addressing string `yaml:"addressing"`
}

// Client is the bucket as its package wants it.
func (c BucketConfig) Client() bucket.Config {
	return bucket.Config{
		Endpoint: c.Endpoint, Bucket: c.Name, Region: c.Region, AccessKey: c.AccessKey, SecretKey: c.SecretKey,
		Headers: c.Headers, Addressing: c.Addressing,
	}
}

// Folder is the prefix as the beginning of keys.
func (c BucketConfig) Folder() string {
	if prefix := strings.TrimPrefix(c.Prefix, "/"); prefix != "" {
		return strings.TrimSuffix(prefix, "/") + "/"
	}
	return ""
}

func (c BucketConfig) validate(key string, problem problems) {
	if client := c.Client(); c.Endpoint != "" {
		if err := client.Validate(); err != nil {
			problem(key, "%s", obs.OneLine(err.Error()))
		}
	}
}

// ArchiveBucket is where the archive is: in a bucket of its own, or in that of the cluster. Without an endpoint there is none.
func (c *Config) ArchiveBucket() BucketConfig {
	a := &c.Archive
	if a.Endpoint == "" && (a.Enabled || c.Store.LocalRetention > 0) {
		return c.Bucket
	}
	return BucketConfig{
		Endpoint: a.Endpoint, Name: a.Bucket, Region: a.Region, Prefix: a.Prefix, AccessKey: a.AccessKey, SecretKey: a.SecretKey,
		Headers: a.Headers, Addressing: a.Addressing,
	}
}

// firmwareBucket is the same for firmware.
func (c *Config) firmwareBucket() BucketConfig {
	if c.Firmware.Bucket.Endpoint == "" && c.Firmware.InBucket {
		return c.Bucket
	}
	return c.Firmware.Bucket
}

// tierBucket is where tiered objects are read, even after store.local_retention was removed.
func (c *Config) tierBucket() BucketConfig {
	if c.Archive.Endpoint == "" {
		return c.Bucket
	}
	return c.ArchiveBucket()
}

func (c *Config) validateTier(problem problems) {
	const key = "store.local_retention"
	b := c.tierBucket()
	if b.Endpoint == "" {
		problem(key, "needs a bucket: set bucket.endpoint and bucket.name")
	}
	if c.Store.Retention > 0 && c.Store.Retention <= c.Store.LocalRetention {
		problem(key, "must be shorter than store.retention, which also applies to the bucket")
	}
	for _, header := range b.Headers {
		name, class, _ := strings.Cut(strings.ToUpper(strings.ReplaceAll(header, " ", "")), ":")
		if name == "X-AMZ-STORAGE-CLASS" && (bucket.Info{Class: class}).Offline() {
			problem(key, "cannot query objects of storage class %s: remove the header, or use GLACIER_IR", class)
		}
	}
}

func (c *Config) validateBuckets(problem problems) {
	if c.Store.LocalRetention > 0 {
		c.validateTier(problem)
	}
	c.Bucket.validate("bucket", problem)
	c.Firmware.Bucket.validate("firmware.bucket", problem)
	if c.Archive.Endpoint != "" {
		c.ArchiveBucket().validate("archive", problem)
	}
	if c.Archive.Enabled && c.ArchiveBucket().Endpoint == "" {
		problem("archive.enabled", "needs a bucket: set bucket.endpoint and bucket.name")
	}
	if c.Firmware.InBucket && c.firmwareBucket().Endpoint == "" {
		problem("firmware.in_bucket", "needs a bucket: set bucket.endpoint and bucket.name")
	}
}

// LoadBucket reads the bucket of a configuration, on a machine that may have nothing else of a node.
func LoadBucket(path string, environ []string) (BucketConfig, error) {
	cfg, err := readConfig(path, environ, nil)
	return cfg.Bucket, err
}

// LoadTier is LoadBucket for the bucket of the tier. It also returns store.retention.
func LoadTier(path string, environ []string) (BucketConfig, time.Duration, error) {
	cfg, err := readConfig(path, environ, nil)
	return cfg.tierBucket(), cfg.Store.Retention, err
}
