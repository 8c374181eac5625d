package alerts

import (
	"context"
	"time"

	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

// SetEndAfter sets the time for which a critical anomaly must be steady to end; 0 is never. ErrInvalid for a time that is out of range.
func (b *Service) SetEndAfter(ctx context.Context, after time.Duration) error {
	return coordinator.AsInvalid(b.StoredDetection().SetEndAfter(ctx, after))
}

// MarkNormal closes alerts as normal, so that their patterns count less for their devices. With undo, it unmutes their
// rules instead. It reports for each alert whether that was possible.
// After an error some alerts may have changed; a retry is harmless.
func (b *Service) MarkNormal(ctx context.Context, list []telemetry.Anomaly, undo bool) ([]bool, error) {
	outcomes, err := b.Shards.NormalAll(ctx, list, undo)
	done := make([]bool, len(outcomes))
	for i, outcome := range outcomes {
		done[i] = outcome == anomalies.FindingChanged
	}
	return done, err
}
