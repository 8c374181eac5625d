package node

import (
	"context"
	"path/filepath"
	"time"

	"github.com/sluice-iot/sluice/internal/features/alerts/live"
	"github.com/sluice-iot/sluice/internal/features/alerts/webhook"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

// AlertsConfig is who is told of anomalies besides the API and MQTT.
type AlertsConfig struct {
	// Webhook for [anomaly events](../guides/anomalies.md). Any node may call it, so use the same
	// values on all nodes.
	Webhook WebhookConfig `yaml:"webhook"`
}

// WebhookConfig is a receiver of anomaly events.
type WebhookConfig struct {
	// HTTP or HTTPS URL of the receiver.
	URL string `yaml:"url" zero:"none"`
	// Signing key for `X-Sluice-Signature`, at least 16 bytes.
	Secret string `yaml:"secret" zero:"none"`
	// Minimum severity to send.
	SeverityMin int `yaml:"severity_min" range:"0 to 100" with:"alerts.webhook.url"`
	// Delivery attempts before an event becomes a dead letter.
	Attempts int `yaml:"attempts" range:"1 to 100" zero:"retry for a day" with:"alerts.webhook.url"`
	// Timeout per attempt.
	Timeout time.Duration `yaml:"timeout" range:"0s or more" zero:"the default" with:"alerts.webhook.url"`
	// File for undeliverable events.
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
	var cfg live.Config
	if n.cfg.Alerts.Webhook.URL != "" {
		hook := n.cfg.Alerts.Webhook.config(n.cfg.Node.Data)
		hook.Keyring = n.keyring
		cfg.Webhook = &hook
		if n.cfg.Alerts.Webhook.Secret == "" {
			n.logger.Warn("alerts.webhook.secret is empty: webhook requests are not signed")
		}
	}
	n.alerts, err = live.New(n.logger, n.registry, cfg, live.Deps{
		Shards: alertShards{n}, Streams: n.hub, Subscribers: subscribers{n},
		Peers: func(body []byte) {
			for _, peer := range n.gossip.Peers() {
				if err := n.peers.Send(peer, frameAnomaly, 0, body); err != nil {
					n.logger.Debug("anomaly events not sent", "peer", peer, "err", err)
				}
			}
		},
	})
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

func (s alertShards) Of(device string) telemetry.ShardID {
	return telemetry.ShardOf(device, s.node.meta.State().Shards)
}

func (s alertShards) Call(ctx context.Context, id telemetry.ShardID, request []byte) ([]byte, error) {
	return s.node.router.Call(ctx, id, request)
}

// subscribers implements alerts.Subscribers.
type subscribers struct{ node *node }

func (s subscribers) Wanted() bool {
	hub := s.node.sessions.hub.Load() // it exists before the first replica can lead
	return hub != nil && hub.Wanted()
}

func (s subscribers) Publish(topic string, payload []byte) {
	s.node.pubsub.Publish(&session.Message{Topic: topic, Payload: payload, QoS: 1}, session.Key{}, func(err error) {
		if err != nil {
			s.node.logger.Warn("anomaly event not delivered to subscribers, but still listed by the API", "topic", topic, "err", err)
		}
	})
}
