package node

import (
	"context"
	"path/filepath"
	"time"

	"github.com/sluice-iot/sluice/alerts"
	"github.com/sluice-iot/sluice/alerts/webhook"
	"github.com/sluice-iot/sluice/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

// AlertsConfig is who is told of anomalies besides the API and MQTT.
type AlertsConfig struct {
	// Every anomaly event is POSTed ([tools](anomalies.md#anomalies-of-the-fleet)). The node that leads the
	// device's shard does it, so set it alike on all nodes.
	Webhook WebhookConfig `yaml:"webhook"`
}

// WebhookConfig is a receiver of anomaly events.
type WebhookConfig struct {
	// http or https URL of the receiver.
	URL string `yaml:"url" zero:"none"`
	// Signs the requests (`X-Sluice-Signature`), 16 bytes or more. Better set as `SLUICE_ALERTS_WEBHOOK_SECRET`.
	Secret string `yaml:"secret" zero:"none"`
	// Anomalies below it are not sent.
	SeverityMin int `yaml:"severity_min" range:"0 to 100" with:"alerts.webhook.url"`
	// Attempts before an event becomes a dead letter.
	Attempts int `yaml:"attempts" range:"1 to 100" zero:"as many as fit into a day" with:"alerts.webhook.url"`
	// How long one attempt may take.
	Timeout time.Duration `yaml:"timeout" range:"0s or more" zero:"the default" with:"alerts.webhook.url"`
	// File for events that could not be delivered.
	DeadLetters string `yaml:"dead_letters" zero:"webhook.dead under node.data"`
}

func (c *WebhookConfig) config(data string) webhook.Config {
	out := webhook.Config{URL: c.URL, Secret: c.Secret, SeverityMin: float64(c.SeverityMin), Attempts: c.Attempts, Timeout: c.Timeout, DeadLetters: c.DeadLetters}
	if out.DeadLetters == "" {
		out.DeadLetters = filepath.Join(data, "webhook.dead")
	}
	return out
}

func (c *WebhookConfig) validate() error {
	if c.URL == "" {
		return nil
	}
	w := c.config(".")
	return w.Validate()
}

// openAlerts prepares who is told of anomalies.
func (n *node) openAlerts() (err error) {
	var cfg alerts.Config
	if n.cfg.Alerts.Webhook.URL != "" {
		hook := n.cfg.Alerts.Webhook.config(n.cfg.Node.Data)
		hook.Keyring = n.keyring
		cfg.Webhook = &hook
	}
	n.alerts, err = alerts.New(n.logger, n.registry, cfg, alerts.Deps{Shards: alertShards{n}, Streams: n.hub, Subscribers: subscribers{n}, Peers: func(body []byte) {
		for _, peer := range n.gossip.Peers() {
			if err := n.peers.Send(peer, frameAnomaly, 0, body); err != nil {
				n.logger.Debug("anomaly events not sent", "peer", peer, "err", err)
			}
		}
	}})
	if err != nil {
		return err
	}
	n.peers.Handle(frameAnomaly, func(from string, _ uint32, body []byte, reply func([]byte, error)) {
		n.alerts.Hear(from, body)
		reply(nil, nil)
	})
	return nil
}

// alertShards implements alerts.Shards.
type alertShards struct{ node *node }

func (s alertShards) Leads(id telemetry.ShardID) bool {
	r, ok := s.node.host.Shard(id)
	return ok && r.Status(false).Role == "leader"
}

func (s alertShards) Of(device string) telemetry.ShardID {
	return telemetry.ShardOf(device, s.node.meta.State().Shards)
}

func (s alertShards) Call(ctx context.Context, id telemetry.ShardID, request []byte) ([]byte, error) {
	return s.node.router.Call(ctx, id, request)
}

func (s alertShards) Confirm(id telemetry.ShardID, index uint64) { s.node.host.Confirm(id, index) }

// subscribers implements alerts.Subscribers.
type subscribers struct{ node *node }

func (s subscribers) Wanted() bool {
	return s.node.broker.Load() != nil && s.node.pubsub.Wanted() // the broker comes last: whoever sees it sees the hub
}

func (s subscribers) Publish(topic string, payload []byte) {
	s.node.pubsub.Publish(&session.Message{Topic: topic, Payload: payload, QoS: 1}, session.Key{}, func(err error) {
		if err != nil {
			s.node.logger.Warn("anomaly event not given to its subscribers, the lists have it", "topic", topic, "err", err)
		}
	})
}
