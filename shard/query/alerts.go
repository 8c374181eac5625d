package query

import (
	"context"
	"fmt"

	"github.com/sluice-iot/sluice/internal/features/alerts/history"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/alertquery"
	"github.com/sluice-iot/sluice/telemetry"
)

// ServeAlerts answers a request of package history.
func (r *Reader) ServeAlerts(ctx context.Context, request []byte, write func(frame []byte) error) error {
	shard := r.machine.AlertList()
	shard.Files, shard.Deleted = r.storedAlerts, r.alertDeleted
	return history.Serve(ctx, shard, request, write)
}

func (r *Reader) storedAlerts(ctx context.Context, q alertquery.Query, current alertquery.Attribute) ([]telemetry.Anomaly, error) {
	if r.local == nil {
		return nil, fmt.Errorf("shard %d has moved to a database: %w", r.shard, store.ErrUnavailable)
	}
	return r.local.Alerts(ctx, r.shard, r.machine.Progress().Durable, q, current)
}

// alertDeleted hides the alerts of a deleted device for as long as a store may have them.
func (r *Reader) alertDeleted(a *telemetry.Anomaly) bool {
	d, erased := r.deletion(a.Device)
	return d.Device != "" && a.Opened <= max(d.At, d.Measured) && (!erased || len(r.earlier(a.Device)) > 0)
}
