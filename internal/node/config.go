package node

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/internal/features/retention"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/internal/lib/tlsfiles"
	"github.com/sluice-iot/sluice/wal"
)

// Config is a node's configuration file. Values come from the file, then from
// SLUICE_* in the environment (SLUICE_MQTT_LISTEN is mqtt.listen), then from
// flags. An unknown key is an error.
//
// The comments of the fields, here and below, are the reference in docs/reference/configuration.md;
// their first sentences explain deploy/sluice.yaml. Tags give what numbers may be (range) and what 0
// or nothing means (zero). A field that has neither a default nor zero is required.
//
//go:generate go test -run TestConfigurationReference -update
type Config struct {
	// Node identity.
	Node NodeConfig `yaml:"node"`
	// Discovery and authentication between nodes.
	Cluster ClusterConfig `yaml:"cluster"`
	// MQTT listeners and client limits.
	MQTT MQTTConfig `yaml:"mqtt"`
	// [CoAP](../guides/coap.md) listeners.
	CoAP CoAPConfig `yaml:"coap"`
	// Device credentials.
	Devices DevicesConfig `yaml:"devices"`
	// Device shadows (digital twins).
	Shadows ShadowsConfig `yaml:"shadows"`
	// API, console, health checks and metrics.
	HTTP HTTPConfig `yaml:"http"`
	// One TLS port for MQTT, WebSocket and HTTP.
	Shared SharedConfig `yaml:"shared"`
	// Storage for readings: Parquet files (the embedded store) or a database.
	Store StoreConfig `yaml:"store"`
	// Default S3-compatible bucket for the archive, firmware and backups.
	Bucket BucketConfig `yaml:"bucket"`
	// Copies of the embedded store's files in a bucket.
	Archive ArchiveConfig `yaml:"archive"`
	// Storage and delivery of OTA updates.
	Firmware FirmwareConfig `yaml:"firmware"`
	// Writing rows from the log to the store.
	Flush FlushConfig `yaml:"flush"`
	// Write-ahead log.
	WAL WALConfig `yaml:"wal"`
	// Anomaly notifications.
	Alerts AlertsConfig `yaml:"alerts"`
	// Logging to stderr.
	Log LogConfig `yaml:"log"`
	// Message tracing and OpenTelemetry.
	Trace TraceConfig `yaml:"trace"`
	// Error reporting.
	Errors ErrorsConfig `yaml:"errors"`
	// Diagnostics.
	Debug DebugConfig `yaml:"debug"`
}

func defaultConfig() Config {
	return Config{
		Cluster: ClusterConfig{Listen: "127.0.0.1:7400", Gossip: "127.0.0.1:7401", SnapshotMiB: 64, CertificateLife: 90 * 24 * time.Hour},
		MQTT: MQTTConfig{Listen: "127.0.0.1:1883", WebSocket: WebSocketConfig{Path: "/mqtt"}, Limits: LimitsConfig{Connects: 5000}, Sessions: SessionsConfig{ExpiryMax: 7 * 24 * time.Hour, SubscriptionsMax: 10_000, QueueMessagesMax: 10_000, QueueMiBMax: 8, QueueOverflowMiB: 64}, PayloadKiBMax: 512, TCPKeepAlive: 5 * time.Minute,
			ConnectTimeout: broker.DefaultHandshakeTimeout, BusyShare: 0.25,
			Auth: defaultMQTTAuth(), TLS: MQTTTLSConfig{ClientAuth: tlsfiles.ClientAuthNone, Identity: broker.NameCommon}},
		Devices: DevicesConfig{CertificateOverlap: 7 * 24 * time.Hour},
		Shadows: ShadowsConfig{SizeKiBMax: 64},
		HTTP:    HTTPConfig{Listen: "127.0.0.1:8080", HeaderTimeout: broker.DefaultHandshakeTimeout, TLS: HTTPTLSConfig{ClientAuth: tlsfiles.ClientAuthNone}, Auth: defaultHTTPAuth()},
		Store: StoreConfig{RetentionDelay: retention.DelayDefault, Connections: 4, Chunk: 7 * 24 * time.Hour, CompressAfter: compressAfterDefault, AggregateRefresh: time.Minute,
			CompactMiBPerSecond: 32, ScrubMiBPerSecond: 1, ScrubEvery: 720 * time.Hour},
		Bucket:  BucketConfig{Addressing: "auto"},
		Archive: ArchiveConfig{Addressing: "auto", HoldMax: 720 * time.Hour, CacheMiB: cacheMiBDefault, EraseAfter: 24 * time.Hour},
		Flush:   FlushConfig{Retain: 15 * time.Minute, RetainMiB: 1024},
		WAL: WALConfig{
			SegmentMiB: 64, LatencyBudget: defaultLatencyBudget, ReplayTime: 2 * time.Second,
			TrailingEntries: 8192, ScrubMiBPerSecond: wal.DefaultScrubPerSec >> 20, ScrubEvery: wal.DefaultScrubEvery,
		},
		Alerts: AlertsConfig{Webhook: WebhookConfig{Timeout: 10 * time.Second}},
		Trace:  TraceConfig{MemoryMiB: 32, Sample: 0.01},
		Log:    LogConfig{Level: "info", Format: obs.Text},

		Firmware: defaultFirmware(),
	}
}

// Defaults is what a node uses where nothing is said.
func Defaults() Config {
	cfg := defaultConfig()
	cfg.defaults()
	return cfg
}

// LoadConfig reads a file, then the environment, then key=value settings of the
// command line, and validates the result.
func LoadConfig(path string, environ, set []string) (Config, error) {
	cfg, err := readConfig(path, environ, set)
	if err != nil {
		return cfg, err
	}
	if err := errors.Join(cfg.takeCredentials(path), cfg.HTTP.Auth.readTokenFiles()); err != nil {
		return cfg, fmt.Errorf("configuration %s: %w", path, err)
	}
	if err := cfg.Validate(); err != nil {
		return cfg, fmt.Errorf("configuration %s: %w", path, err)
	}
	return cfg, nil
}

// readConfig does not look at the result.
func readConfig(path string, environ, set []string) (Config, error) {
	cfg := defaultConfig()
	b, err := os.ReadFile(path)
	if err != nil {
		return cfg, fmt.Errorf("read configuration: %w", err)
	}
	if err := decodeFile(&cfg, b); err != nil {
		return cfg, fmt.Errorf("read configuration %s: %w", path, err)
	}
	if err := overlayEnv(&cfg, environ); err != nil {
		return cfg, err
	}
	if err := overlaySet(&cfg, set); err != nil {
		return cfg, err
	}
	cfg.defaults()
	return cfg, nil
}

// defaults fills in what follows from other values.
func (c *Config) defaults() {
	if c.MQTT.Advertise == "" {
		c.MQTT.Advertise = cmp.Or(c.MQTT.Listen, c.MQTT.TLS.Listen, c.MQTT.WebSocket.Listen, c.MQTT.WebSocket.TLSListen, c.Shared.Listen)
	}
	if c.HTTP.Advertise == "" {
		c.HTTP.Advertise = c.HTTP.Listen
	}
	if c.Flush.Interval == 0 {
		c.Flush.defaultInterval = true
		c.Flush.Interval = defaultFlushInterval(c.Store.Database != "")
	}
}

// problems is told what is wrong with the value of a key.
type problems func(key, format string, args ...any)

// Validate returns every problem at once.
func (c *Config) Validate() error {
	var errs []error
	problem := func(key, format string, args ...any) {
		errs = append(errs, fmt.Errorf("%s: %s", key, fmt.Sprintf(format, args...)))
	}
	rest := withinRanges(*c, problem)
	rest.Node.validate(problem)
	rest.Cluster.validate(problem)
	rest.HTTP.validate(problem)
	rest.MQTT.validate(rest.Shared.Listen, problem)
	rest.validateShared(problem)
	rest.CoAP.validate(problem)
	rest.validateStore(problem)
	rest.validateBuckets(problem)
	rest.Firmware.validate(problem)
	rest.WAL.validate(problem)
	if err := rest.Alerts.Webhook.validate(); err != nil {
		problem("alerts.webhook", "%v", err)
	}
	rest.Debug.validate(problem)
	rest.validateClosed(problem)
	rest.Log.validate(problem)
	rest.Trace.validate(problem)
	rest.Errors.validate(problem)
	rest.validatePorts(problem)
	return errors.Join(errs...)
}
