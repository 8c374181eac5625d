package edge

import (
	"context"
	"errors"
	"io"

	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/telemetry"
)

// Intake stores data for the cluster. Its methods are safe for concurrent use.
type Intake interface {
	// Now returns the agent's time in microseconds since the epoch. It is plausible even if the system clock is not set.
	Now() int64
	// Publish parses and stores telemetry, and sets p.Received. It blocks while the queue or its write buffer is full; if
	// ctx ends meanwhile, the result is telemetry.RefusalQuota. done is called once, when the messages are synced to disk
	// or refused, possibly before Publish returns. It must not block. Publish keeps no reference to p.
	Publish(ctx context.Context, p *telemetry.Publish, done func(telemetry.Result))
	// Release takes the PUBREL for a publish that had a Number. An equal publish is then a new message, even with Dup. It does
	// not block, and calls done as Publish does.
	Release(client string, packetID uint16, done func(telemetry.Result))
	// Forward stores a message for the cluster's broker, and returns when it is synced to disk. Such messages are
	// published in order and at least once, ahead of telemetry. It blocks as Publish does.
	Forward(ctx context.Context, m *Packet) error
}

// Packet is an MQTT application message.
type Packet struct {
	Topic           string      `json:"topic"`
	Payload         []byte      `json:"payload,omitempty"`
	Retain          bool        `json:"retain,omitempty"`
	ContentType     string      `json:"content_type,omitempty"`
	ResponseTopic   string      `json:"response_topic,omitempty"`
	CorrelationData []byte      `json:"correlation_data,omitempty"`
	ExpirySeconds   uint32      `json:"expiry_seconds,omitempty"`
	UserProperties  [][2]string `json:"user_properties,omitempty"`
}

// ErrRefused is wrapped by the errors of a Link for negative acknowledgements.
var ErrRefused = errors.New("refused by the cluster")

// Link is one MQTT connection to the cluster, with a clean session. Its methods use QoS 1, wait for the acknowledgement
// and are safe for concurrent use.
type Link interface {
	Publish(ctx context.Context, m *Packet) error
	Subscribe(ctx context.Context, filter string) error
	Unsubscribe(ctx context.Context, filter string) error
}

// Service shares the connection to the cluster.
type Service interface {
	// Serve runs in its own goroutine for each connection. ctx ends with the connection, and the next call begins after
	// this one has returned. An error closes the connection.
	Serve(ctx context.Context, link Link) error
	// Receive is offered each message from the cluster, and must not block. A service that returns true owns the message,
	// and calls ack once to acknowledge it, at any time and from any goroutine.
	Receive(m *Packet, ack func()) bool
}

// Processor runs on the stored messages, in order and on one goroutine. After a restart, it is restored from its last
// snapshot and receives the same calls again, so its output must depend on nothing else.
type Processor interface {
	// Process takes messages that the agent received at now, by the clock's period epoch. Without messages, it only advances
	// the time. It may modify the messages, and must copy the slices that it keeps. now can jump when epoch changes.
	Process(now int64, epoch uint32, messages []edgeproto.Message, out Output)
	// Due returns the time at which Process must be called even without messages, or 0. Each such call costs a disk write.
	Due() int64
	// Snapshot writes the state, including the settings and the messages that are held back. It fails only if w does.
	Snapshot(w io.Writer) error
	// Restore replaces the state. After an error, the state is unchanged.
	Restore(snapshot []byte) error
}

// Output receives the results of a Processor. It keeps no reference to its arguments.
type Output interface {
	Message(m *edgeproto.Message)
	Alert(a *Alert)
}

// Alert is a change of an anomaly.
type Alert struct {
	edgeproto.Alert
	// OpenedEpoch and ClosedEpoch are as edgeproto.Message.Epoch, for the times of the anomaly.
	OpenedEpoch uint32 `json:"opened_epoch,omitempty"`
	ClosedEpoch uint32 `json:"closed_epoch,omitempty"`
	// Local is published on the local broker, unless it is nil.
	Local *Packet `json:"-"`
}
