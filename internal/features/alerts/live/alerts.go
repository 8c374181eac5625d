package live

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/anomaly"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/features/alerts/webhook"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

// Config says who is told besides streams and subscribers.
type Config struct {
	Webhook *webhook.Config // nil: nobody
}

// Shards are those of the cluster.
type Shards interface {
	// Of is the shard of a device.
	Of(device string) telemetry.ShardID
	// Call brings a request, which is harmless to repeat, to the log of a shard and waits for the response.
	Call(ctx context.Context, id telemetry.ShardID, request []byte) ([]byte, error)
}

// Streams are the event streams of this node.
type Streams interface {
	Publish(v1.EventKind, telemetry.Anomaly)
}

// Subscribers are those of MQTT, on all nodes.
type Subscribers interface {
	// Wanted reports whether there may be any.
	Wanted() bool
	// Publish gives them a message; it does not block.
	Publish(topic string, payload []byte)
}

// Deps are what Alerts use of the node.
type Deps struct {
	Shards      Shards
	Streams     Streams
	Subscribers Subscribers
	// Peers sends to the Hear of all other nodes, as far as they can be reached.
	Peers func(body []byte)
}

// Alerts tell of anomaly events. All methods may be called from any goroutine, Run once.
type Alerts struct {
	logger  *slog.Logger
	deps    Deps
	events  chan []anomalies.Event
	parts   chan []anomalies.Part
	webhook *webhook.Sender // nil when none is configured
}

// queueMax bounds the batches of events that wait to be told; beyond it they are dropped from
// the live streams (the lists have them all).
const queueMax = 1024

// New makes Alerts that Run starts.
func New(logger *slog.Logger, reg prometheus.Registerer, cfg Config, deps Deps) (*Alerts, error) {
	a := &Alerts{logger: logger, deps: deps, events: make(chan []anomalies.Event, queueMax), parts: make(chan []anomalies.Part, queueMax)}
	if cfg.Webhook == nil {
		return a, nil
	}
	var err error
	if a.webhook, err = webhook.New(logger, reg, *cfg.Webhook); err != nil {
		return nil, fmt.Errorf("alerts.webhook: %w", err)
	}
	return a, nil
}

// Webhook returns nil if none is configured.
func (a *Alerts) Webhook() *webhook.Sender { return a.webhook }

// Emit takes events of a shard that is led here, in their order.
func (a *Alerts) Emit(events []anomalies.Event) {
	select {
	case a.events <- events:
	default:
		a.logger.Warn("anomaly events dropped from the live feed; they remain in the anomaly list", "events", len(events))
	}
}

// Run tells of events until ctx ends.
func (a *Alerts) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { a.relay(ctx) })
	for {
		select {
		case <-ctx.Done():
			return
		case events := <-a.events:
			a.announce(events)
		}
	}
}

// announce tells of events of a shard that is led here.
func (a *Alerts) announce(events []anomalies.Event) {
	var shown []anomalies.Event
	for i := range events {
		e := &events[i]
		if e.For&(anomalies.Receivers|anomalies.Subscribers) != 0 && a.deps.Subscribers.Wanted() {
			a.deps.Subscribers.Publish(anomalies.Message(&e.Anomaly, e.Transition))
		}
		if e.For&anomalies.Streams != 0 {
			shown = append(shown, *e)
		}
	}
	if len(shown) == 0 {
		return
	}
	a.show(shown)
	b, err := json.Marshal(shown)
	if err != nil {
		a.logger.Error("encode anomaly events", "err", err)
		return
	}
	a.deps.Peers(b)
}

// Hear takes what the Alerts of another node tell: events for the streams of every node.
func (a *Alerts) Hear(peer string, body []byte) {
	var events []anomalies.Event
	if err := json.Unmarshal(body, &events); err != nil {
		a.logger.Warn("cannot decode anomaly events from peer", "peer", peer, "err", err)
	}
	a.show(events)
}

func (a *Alerts) show(events []anomalies.Event) {
	for i := range events {
		a.deps.Streams.Publish(kindOf(&events[i]), events[i].Anomaly)
	}
}

func kindOf(e *anomalies.Event) v1.EventKind {
	switch e.Transition {
	case anomaly.Updated:
		return v1.EventChanged
	case anomaly.Closed:
		return v1.EventClosed
	}
	return v1.EventOpened
}

// Troubles are alarms about events that the receiver does not take.
func (a *Alerts) Troubles() []string {
	if a.webhook == nil {
		return nil
	}
	return a.webhook.Troubles()
}
