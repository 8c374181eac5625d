package publish

import (
	"context"

	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/telemetry"
)

// publishUnannounced is publish for basic ingest.
func (s *routes) publishUnannounced(ctx context.Context, p *telemetry.Publish, done func(telemetry.Result)) {
	var denial string
	var err error
	if g := httpapi.GroupScopeOf(ctx); g != nil {
		denial, err = s.denial(ctx, g, p)
	}
	switch {
	case err != nil:
		done(telemetry.Result{Unknown: 1, Reason: "the groups of the devices are unavailable"})
	case denial != "":
		done(telemetry.Result{Refused: 1, Refusal: telemetry.RefusalDenied, Reason: denial})
	default:
		s.Ingest.PublishUnannounced(p, done)
	}
}
