package node

import (
	"net/url"
	"time"
)

// FirmwareConfig says where firmware is kept, and how devices get it.
type FirmwareConfig struct {
	// Base URL of download links, `https://HOST[:PORT]`.
	URL string `yaml:"url" zero:"http.advertise"`
	// Polling interval for hawkBit clients.
	Poll time.Duration `yaml:"poll" range:"1s to 23h"`
	// Store new uploads in `bucket`, as `CLUSTER/firmware/SHA256`, instead of on every node.
	InBucket bool `yaml:"in_bucket"`
	// Separate bucket for firmware; use the same on all nodes.
	Bucket BucketConfig `yaml:"bucket"`
}

func defaultFirmware() FirmwareConfig {
	return FirmwareConfig{Poll: 5 * time.Minute, Bucket: BucketConfig{Addressing: "auto"}}
}

func (c *FirmwareConfig) validate(problem problems) {
	// A link is put into JSON as it is, so it has nothing that needs an escape.
	if u, err := url.Parse(c.URL); c.URL != "" && (err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.Scheme+"://"+u.Host+u.EscapedPath() != c.URL) {
		problem("firmware.url", "must be https://HOST[:PORT] with an optional path")
	}
}
