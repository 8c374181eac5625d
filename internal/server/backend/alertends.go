package backend

import (
	"context"
	"time"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/shard/detection"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

// normalMarker is the part of Shards that marks alerts as normal.
type normalMarker interface {
	NormalAll(ctx context.Context, list []telemetry.Anomaly, undo bool) ([]anomalies.Outcome, error)
}

// newClusterSettings are the settings with which a cluster begins.
func newClusterSettings() (map[string]meta.Documents, error) {
	text, err := (&detection.Settings{EndAfter: anomaly.EndAfterUsual}).Text()
	return map[string]meta.Documents{detection.Kind: {Version: 1, Texts: map[string]string{detection.Document: text}}}, err
}

// SetEndAfter implements api.Watch.
func (b *Backend) SetEndAfter(ctx context.Context, after time.Duration) error {
	return refused(b.detection().SetEndAfter(ctx, after))
}

// MarkNormal implements api.Watch.
func (b *Backend) MarkNormal(ctx context.Context, list []telemetry.Anomaly, undo bool) ([]bool, error) {
	outcomes, err := b.Shards.NormalAll(ctx, list, undo)
	done := make([]bool, len(outcomes))
	for i, outcome := range outcomes {
		done[i] = outcome == anomalies.FindingChanged
	}
	return done, err
}
