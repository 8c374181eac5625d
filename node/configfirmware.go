package node

import (
	"net/url"
	"time"

	"github.com/sluice-iot/sluice/internal/obs"
	"github.com/sluice-iot/sluice/store/archive"
)

// FirmwareConfig says where firmware is kept, and how devices get it.
type FirmwareConfig struct {
	// Where devices reach the HTTP port of the cluster, `https://HOST[:PORT]`. Links to firmware begin with it.
	URL string `yaml:"url" zero:"http.advertise of the node that makes the link"`
	// How long clients of hawkBit wait between two questions for an update.
	Poll time.Duration `yaml:"poll" range:"1s to 23h"`
	// An S3-compatible bucket for what is uploaded from now on, the same on all nodes.
	Bucket FirmwareBucketConfig `yaml:"bucket"`
}

// FirmwareBucketConfig names a bucket. Without an endpoint every node keeps all firmware.
type FirmwareBucketConfig struct {
	// An S3-compatible object store, `https://HOST[:PORT]`; `http://` only inside your network.
	Endpoint string `yaml:"endpoint" zero:"every node keeps a copy"`
	// Name of the bucket, which must exist.
	Name string `yaml:"name" zero:"none"`
	// Region of the bucket.
	Region string `yaml:"region" zero:"the store is asked"`
	// Prefix of all keys; `CLUSTER/firmware/SHA256` follows.
	Prefix string `yaml:"prefix" zero:"none"`
	// Needs the rights to put, get and delete objects. Both keys empty: [credentials of the environment](sizing.md#credentials).
	AccessKey string `yaml:"access_key" zero:"that of the environment"`
	// Belongs to the access key; better set as `SLUICE_FIRMWARE_BUCKET_SECRET_KEY`.
	SecretKey string `yaml:"secret_key" zero:"that of the environment"`
	// List of `NAME: VALUE` that the bucket wants with its objects, as `archive.headers`.
	Headers []string `yaml:"headers" zero:"none"`
	// Where the bucket's name goes, as `archive.addressing`.
	Addressing string `yaml:"addressing"`
}

func defaultFirmware() FirmwareConfig {
	return FirmwareConfig{Poll: 5 * time.Minute, Bucket: FirmwareBucketConfig{Addressing: "auto"}}
}

func (c *FirmwareBucketConfig) s3() *archive.S3Config {
	return &archive.S3Config{
		Endpoint: c.Endpoint, Bucket: c.Name, Region: c.Region, AccessKey: c.AccessKey, SecretKey: c.SecretKey,
		Headers: c.Headers, Addressing: c.Addressing, MediaType: "application/octet-stream",
	}
}

func (c *FirmwareConfig) validate(problem problems) {
	// A link is put into JSON as it is, so it has nothing that needs an escape.
	if u, err := url.Parse(c.URL); c.URL != "" && (err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.Scheme+"://"+u.Host+u.EscapedPath() != c.URL) {
		problem("firmware.url", "is not https://HOST[:PORT], perhaps with a path")
	}
	if c.Bucket.Endpoint != "" {
		if err := c.Bucket.s3().Validate(); err != nil {
			problem("firmware.bucket", "%s", obs.OneLine(err.Error()))
		}
	}
}
