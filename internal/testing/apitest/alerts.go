package apitest

import (
	"context"
	"math"
	"slices"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/features/alerts/history"
	"github.com/sluice-iot/sluice/store/alertquery"
)

// Alerts implements api.Alerts with the anomalies of a Cluster.
type Alerts struct{ Cluster *Cluster }

// List implements api.Alerts.
func (a Alerts) List(_ context.Context, q alertquery.Query) (history.Result, error) {
	a.Cluster.mu.Lock()
	defer a.Cluster.mu.Unlock()
	page := alertquery.NewPage(q)
	for _, anomaly := range a.Cluster.anomalies {
		page.Offer(&anomaly, func(_, _ string) string { return "" })
	}
	return history.Result{Alerts: page.Alerts()}, nil
}

// Summary implements api.Alerts. It counts only the alerts and their devices.
func (a Alerts) Summary(ctx context.Context, q alertquery.Query) (v1.AlertSummary, error) {
	q.Limit = math.MaxInt16
	result, err := a.List(ctx, q)
	devices := map[string]bool{}
	for i := range result.Alerts {
		devices[result.Alerts[i].Device] = true
	}
	return v1.AlertSummary{Open: len(result.Alerts), Devices: len(devices)}, err
}

// Acknowledge implements api.Alerts.
func (a Alerts) Acknowledge(ctx context.Context, q alertquery.Query, user string) (count int, unknown []string, _ error) {
	q.Limit = math.MaxInt16
	result, err := a.List(ctx, q)
	a.Cluster.mu.Lock()
	defer a.Cluster.mu.Unlock()
	unknown = slices.Clone(q.IDs)
	for _, anomaly := range result.Alerts {
		if user == "" || anomaly.AckedBy == "" {
			anomaly.AckedBy = user
			anomaly.Acked = time.Now().UnixMicro()
			a.Cluster.anomalies[anomaly.ID] = anomaly
		}
		unknown = slices.DeleteFunc(unknown, func(id string) bool { return id == anomaly.ID })
	}
	return len(result.Alerts), unknown, err
}
