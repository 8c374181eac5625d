package node

import "github.com/sluice-iot/sluice/telemetry"

// PublishUnannounced stores a message without delivering it to subscribers.
func (a announcingIngest) PublishUnannounced(p *telemetry.Publish, done func(telemetry.Result)) {
	a.n.intake.Publish(p, done)
}
