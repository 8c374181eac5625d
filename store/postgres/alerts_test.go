package postgres

import (
	"testing"

	"github.com/sluice-iot/sluice/store/alertquery"
	"github.com/sluice-iot/sluice/store/alertquery/alerttest"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestAlertHistory(t *testing.T) {
	t.Parallel()
	db, flushes := open(t, config(server(t).Database(t))), alerttest.Flushes()
	for _, b := range flushes {
		write(t, db, b)
	}
	alerttest.Compare(t, alerttest.Closed(flushes), func(q alertquery.Query) ([]telemetry.Anomaly, error) {
		return db.Alerts(t.Context(), q)
	})
}
