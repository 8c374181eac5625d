package feedcmd

import "github.com/sluice-iot/sluice/cmd/sluice/internal/connectorcmd"

// FeedCmd is the command "sluice feed".
type FeedCmd struct {
	Create     createCmd     `cmd:"" role:"operator" help:"Create a consumer."`
	Read       readCmd       `cmd:"" role:"viewer" help:"Print a consumer's next records as JSON lines."`
	Consumers  consumersCmd  `cmd:"" role:"viewer" help:"List consumers and their lag."`
	Seek       seekCmd       `cmd:"" role:"operator" help:"Move a consumer to the earliest or latest record."`
	AcceptLoss acceptLossCmd `cmd:"" role:"operator" help:"Skip a consumer's records that are no longer stored."`
	Delete     deleteCmd     `cmd:"" role:"operator" help:"Delete a consumer."`

	Sink   connectorcmd.SinkCmd   `cmd:"" help:"Write the feed to Kafka or NATS JetStream."`
	Source connectorcmd.SourceCmd `cmd:"" help:"Read telemetry from Kafka, NATS JetStream or another MQTT broker."`
}
