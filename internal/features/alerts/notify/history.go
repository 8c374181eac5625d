package notify

import (
	"github.com/sluice-iot/sluice/api/v1/alertapi"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	historyMax = 20
	// historyErrorBytesMax keeps the statuses of all receivers small enough for one response.
	historyErrorBytesMax = 200
)

// remember adds a finished request to the status. It makes a new slice, because published reports share the old one.
func (w *worker) remember(req *request) {
	first := &req.items[0].Alert
	d := alertapi.Delivery{
		Time: timeOf(w.deps.Now()), Delivered: req.outcome.delivered, Attempts: 1,
		Alerts: len(req.items), AlertID: first.ID, Subject: subjectOf(first),
	}
	if first.Kind == telemetry.AlertCluster {
		d.AlertID = ""
	}
	if !d.Delivered || req.outcome.partial {
		d.Error = clip(req.outcome.response, historyErrorBytesMax)
	}
	var earlier []alertapi.Delivery
	if w.status.Recent != nil {
		earlier = *w.status.Recent
	}
	if len(earlier) > 0 && !d.Delivered && !earlier[0].Delivered && earlier[0].Error == d.Error { // an outage displaces nothing
		d.Attempts += earlier[0].Attempts
		earlier = earlier[1:]
	}
	recent := append([]alertapi.Delivery{d}, earlier[:min(len(earlier), historyMax-1)]...)
	w.status.Recent = &recent
}
