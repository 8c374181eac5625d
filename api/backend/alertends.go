package backend

import (
	"context"
	"errors"
	"time"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/device/anomalies"
	"github.com/sluice-iot/sluice/internal/lib/ability"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/detection"
	"github.com/sluice-iot/sluice/telemetry"
)

// normalMarker is an optional interface of Backend.Shards.
type normalMarker interface {
	NormalAll(ctx context.Context, list []telemetry.Anomaly, undo bool) ([]anomalies.Outcome, error)
}

// newClusterSettings are the settings in which a new cluster differs from one that an earlier release has made.
func newClusterSettings() (map[string]meta.Documents, error) {
	text, err := (&detection.Settings{EndAfter: anomaly.EndAfterUsual}).Text()
	return map[string]meta.Documents{detection.Kind: {Version: 1, Texts: map[string]string{detection.Document: text}}}, err
}

// SetEndAfter implements api.AlertEnds.
func (b *Backend) SetEndAfter(ctx context.Context, after time.Duration) error {
	if err := b.require(feature.Version13, "ending steady anomalies"); err != nil && after != 0 {
		return err
	}
	return refused(b.detection().SetEndAfter(ctx, after))
}

// MarkNormal implements api.AlertEnds.
func (b *Backend) MarkNormal(ctx context.Context, list []telemetry.Anomaly, undo bool) ([]bool, error) {
	if err := b.require(feature.Version13, "marking several alerts as normal, or undoing that"); err != nil {
		return nil, err
	}
	shards := ability.Of[normalMarker](b.Router, b.Shards)
	if shards == nil {
		return nil, errors.ErrUnsupported
	}
	outcomes, err := shards.NormalAll(ctx, list, undo)
	done := make([]bool, len(outcomes))
	for i, outcome := range outcomes {
		done[i] = outcome == anomalies.FindingChanged
	}
	return done, err
}
