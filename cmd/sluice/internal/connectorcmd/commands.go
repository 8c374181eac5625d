package connectorcmd

import (
	"context"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/settingscmd"
)

// SinkCmd is the command "sluice feed sink".
type SinkCmd struct {
	Set    sinkSetCmd         `cmd:"" role:"admin" help:"Create or replace a sink."`
	List   sinkListCmd        `cmd:"" role:"admin" help:"List sinks with state, lag and last error."`
	Show   settingscmd.Show   `cmd:"" kind:"sink" role:"admin" help:"Print a sink as YAML, without secrets."`
	Delete settingscmd.Delete `cmd:"" kind:"sink" role:"admin" help:"Delete a sink and its position in the feed."`
}

// SourceCmd is the command "sluice feed source".
type SourceCmd struct {
	Set    sourceSetCmd     `cmd:"" role:"admin" help:"Create or replace a source."`
	List   sourceListCmd    `cmd:"" role:"admin" help:"List sources with state, lag and last error."`
	Show   settingscmd.Show `cmd:"" kind:"source" role:"admin" help:"Print a source as YAML, without secrets."`
	Delete sourceDeleteCmd  `cmd:"" kind:"source" role:"admin" help:"Delete a source. Its consumer group or MQTT session remains."`
}

type sinkSetCmd struct {
	setFlags
	Subject     string `help:"NATS subject prefix. Records are published on SUBJECT.DEVICE."`
	Compression string `placeholder:"CODEC" help:"Kafka compression: none, gzip, snappy (the default), lz4 or zstd."`
}

// Run implements kong.
func (c *sinkSetCmd) Run(ctx context.Context) error {
	return c.set(ctx, v1.ConnectorSink, func(cfg *v1.ConnectorConfig) { cfg.Subject, cfg.Compression = c.Subject, c.Compression })
}

type sourceSetCmd struct {
	setFlags
	Subject      string `help:"NATS subject filter. The default is the filter of an existing --group, or the whole stream."`
	Group        string `help:"Kafka consumer group, JetStream durable consumer or MQTT client ID (default: sluice-NAME)."`
	MappingTopic string `placeholder:"TEMPLATE" help:"Topic that mappings see (default: kafka/{topic}/{key} or nats/{topic})."`

	MQTT   []string `name:"mqtt" placeholder:"HOST:PORT" help:"MQTT 5 broker to subscribe to. Further addresses are tried if the first fails."`
	Filter []string `sep:"none" help:"MQTT topic filter (default: #). Can be repeated."`
}

// Run implements kong.
func (c *sourceSetCmd) Run(ctx context.Context) error {
	c.mqtt = c.MQTT
	return c.set(ctx, v1.ConnectorSource, func(cfg *v1.ConnectorConfig) {
		cfg.Filters = c.Filter
		cfg.Subject, cfg.Group, cfg.MappingTopic = c.Subject, c.Group, c.MappingTopic
	})
}

type (
	sinkListCmd   struct{ listFlags }
	sourceListCmd struct{ listFlags }
)

// Run implements kong.
func (c *sinkListCmd) Run(ctx context.Context) error { return c.list(ctx, v1.ConnectorSink) }

// Run implements kong.
func (c *sourceListCmd) Run(ctx context.Context) error { return c.list(ctx, v1.ConnectorSource) }
