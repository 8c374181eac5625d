package node

import (
	"context"
	"net/url"
	"path/filepath"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/features/alerts/notify"
	"github.com/sluice-iot/sluice/internal/features/alerts/webhook"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/lib/secretbox"
)

// settingsKeys encrypts the secrets in settings.
func (n *node) settingsKeys() secretbox.Keyring {
	return secretbox.Keyring{n.cfg.Cluster.Secret, n.cfg.Cluster.OtherSecret}
}

func (n *node) openNotifications() {
	tellStop.Handle(n.nodes, n.noteStop)
	deps := notify.Deps{
		Node: n.identity.Node(), Nodes: n.nodes, Meta: n.meta, Settings: n.settings, Shards: n.router, Keys: n.settingsKeys(),
		Now: func() time.Time { return n.sys.clock.Wall(time.Now()).UTC() },
		Alarms: func(ctx context.Context) ([]alarm.Alarm, error) {
			status, err := n.services.operations.Status(ctx)
			return n.stops.Unexplained(status.AlarmDetails, time.Now()), err
		},
		Suspected: n.suspects, UnsavedFile: filepath.Join(n.cfg.Node.Data, "alarm-notifications"),
		StandsIn: func() bool {
			return !slices.ContainsFunc(n.gossip.Peers(), func(peer string) bool { return peer < n.peers.Self() })
		},
	}
	deps.ConsoleURL = "http://" + n.cfg.HTTP.Advertise
	if n.cfg.HTTP.TLS.Cert != "" {
		deps.ConsoleURL = "https://" + n.cfg.HTTP.Advertise
	}
	if sender := n.alerts.Webhook(); sender != nil {
		deps.Webhook = configuredWebhook{sender}
	}
	n.notifier = notify.New(n.logger, n.registry, deps)
	n.alarms.Register(n.notifier.Alarms)
	n.alarms.RegisterCause(alarm.ReceiverFailing, n.notifier.Failing)
}

// configuredWebhook implements notify.Webhook.
type configuredWebhook struct{ *webhook.Sender }

func (w configuredWebhook) Settings() notify.WebhookSettings {
	cfg := w.Config()
	u, _ := url.Parse(cfg.URL) // the sender has validated it
	return notify.WebhookSettings{
		Destination: u.Scheme + "://" + u.Host, SeverityMin: cfg.SeverityMin, Attempts: cfg.Attempts, Timeout: cfg.Timeout,
	}
}

func (w configuredWebhook) Post(ctx context.Context, e notify.WebhookEvent) notify.WebhookResult {
	event := webhook.Event{Kind: e.Kind, ID: e.ID, Change: e.Change, Severity: e.Severity, Grade: anomaly.Grade(e.Severity), Anomaly: e.Anomaly}
	if e.Abandon != "" {
		w.Abandon(event, e.Abandon)
		return notify.WebhookResult{Error: e.Abandon, Final: true, DeadLetter: true}
	}
	result := w.Sender.Post(ctx, event, e.Attempt)
	if result.Err == nil {
		return notify.WebhookResult{}
	}
	return notify.WebhookResult{Error: result.Err.Error(), Final: result.Final, DeadLetter: result.DeadLetter, RetryAfter: result.RetryAfter}
}
