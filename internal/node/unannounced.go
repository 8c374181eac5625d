package node

import "github.com/sluice-iot/sluice/telemetry"

// PublishUnannounced implements api.UnannouncedIngestor.
func (a announcingIngest) PublishUnannounced(p *telemetry.Publish, done func(telemetry.Result)) {
	a.n.intake.Publish(p, done)
}
