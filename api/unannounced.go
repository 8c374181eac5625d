package api

import (
	"context"

	"github.com/sluice-iot/sluice/telemetry"
)

// UnannouncedIngestor is an Ingestor that can keep telemetry from MQTT subscribers.
type UnannouncedIngestor interface {
	// PublishUnannounced has the contract of Publish, but gives the message to no subscriber.
	PublishUnannounced(p *telemetry.Publish, done func(telemetry.Result))
}

// publishUnannounced is publish for basic ingest.
func (s *Server) publishUnannounced(ctx context.Context, p *telemetry.Publish, done func(telemetry.Result)) {
	var denial string
	var err error
	if g := groupsOf(ctx); g != nil {
		denial, err = g.denial(ctx, p)
	}
	switch ingest := s.backend.Abilities.UnannouncedIngestor; {
	case ingest == nil:
		done(telemetry.Result{Refused: 1, Refusal: telemetry.RefusalTopic, Reason: "this server has no basic ingest"})
	case err != nil:
		done(telemetry.Result{Unknown: 1, Reason: "the groups of the devices are unavailable"})
	case denial != "":
		done(telemetry.Result{Refused: 1, Refusal: telemetry.RefusalDenied, Reason: denial})
	default:
		ingest.PublishUnannounced(p, done)
	}
}
