package coordinator

import (
	"context"

	"github.com/sluice-iot/sluice/api/v1/apitype"
	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

// MQTT is what a node serves it with.
type MQTT struct {
	// Broker has the connections of this node. It is implemented by *broker.Broker.
	Broker interface {
		Connections(*broker.ConnectionQuery) ([]broker.Connection, error)
		Disconnect(session.Ref) bool
		Lost(client string) uint64
		Unproven(most int) (some []string, n int)
	}
	// Topics publishes without MQTT. It is implemented by *broker.Broker.
	Topics interface {
		Post(ctx context.Context, who broker.Credentials, open func() bool, what *telemetry.Publish, retain bool) error
		Admit(ctx context.Context, who broker.Credentials, open func() bool, publish, receive string) (auth.Client, error)
	}
	// Publisher does so for users too, and with properties. It is implemented by *broker.Broker, and may be nil.
	Publisher interface {
		PostFrom(ctx context.Context, from *broker.Sender, what *telemetry.Publish, opt *broker.PostOptions) error
	}
	// Hub changes what the shards keep. It is implemented by *pubsub.Hub.
	Hub interface {
		End(ctx context.Context, client, identity string) error
		Publish(m *session.Message, key session.Key, done func(error))
	}
}

// ErrStarting refuses a request that needs the broker before it runs.
var ErrStarting = &apitype.UnavailableError{Reason: "this node is not serving MQTT yet"}
