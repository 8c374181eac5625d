package query

import (
	"context"
	"fmt"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/alertquery"
	"github.com/sluice-iot/sluice/telemetry"
)

// StoredAlerts returns the closed alerts in the files of the shard.
func (r *Reader) StoredAlerts(ctx context.Context, q alertquery.Query, current alertquery.Attribute) ([]telemetry.Anomaly, error) {
	if r.local == nil {
		return nil, fmt.Errorf("shard %d has moved to a database: %w", r.shard, store.ErrUnavailable)
	}
	return r.local.Alerts(ctx, r.shard, r.machine.Progress().Durable, q, current)
}

// AlertDeleted hides the alerts of a deleted device for as long as a store may have them.
func (r *Reader) AlertDeleted(a *telemetry.Anomaly) bool {
	d, erased := r.deletion(a.Device)
	return d.Device != "" && a.Opened <= max(d.At, d.Measured) && (!erased || len(r.earlier(a.Device)) > 0)
}
