package alerts

import (
	"encoding/json"

	"github.com/sluice-iot/sluice/alerts/webhook"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/device/anomalies"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/telemetry"
)

// This file, deliveries.go and relay.go serve feature levels below 16.

// sends reports whether the leaders of shards call the webhook.
func (a *Alerts) sends() bool {
	return a.webhook != nil && (a.deps.Level == nil || a.deps.Level() < feature.Alerting)
}

func (a *Alerts) send(e anomalies.Event, shown *v1.Anomaly) error {
	b, err := json.Marshal(shown)
	if err != nil {
		return err
	}
	a.webhook.Send(webhook.Event{
		Kind: string(kindOf(&e)), ID: shown.ID, Change: e.Index, Severity: float64(shown.Severity), Grade: shown.Grade, Anomaly: b,
		Done: func() { a.deliveries.done(&e) }, Moved: func() bool { return !a.sends() || a.moved(e.Shard) },
	})
	return nil
}

// moved reports that another node leads a shard, and tells of its events.
func (a *Alerts) moved(id telemetry.ShardID) bool {
	if a.deps.Shards.Leads(id) {
		return false
	}
	a.deliveries.forget(id)
	return true
}
