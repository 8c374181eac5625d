package notify

import (
	"cmp"
	"maps"
	"net/url"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/alerting/alertlog"
)

// postableAlert is an element of the body of Alertmanager's POST /api/v2/alerts.
type postableAlert struct {
	Labels      map[string]string `json:"labels"`
	Annotations map[string]string `json:"annotations"`
	StartsAt    time.Time         `json:"startsAt"`
	EndsAt      time.Time         `json:"endsAt"`
}

func alertmanagerURL(base *url.URL) *url.URL {
	const path = "/api/v2/alerts"
	if strings.HasSuffix(base.Path, path) {
		return base
	}
	return base.JoinPath(path)
}

// alertmanagerBody lets a firing alert expire after four missed repeats, as Prometheus does.
func (r *receiver) alertmanagerBody(items []alertlog.Item, now time.Time) (out []postableAlert) {
	expires := now.Add(max(4*max(r.repeat, r.interval), time.Minute))
	past := func(us int64) time.Time { return time.UnixMicro(min(us, now.UnixMicro())) }
	for i := range items {
		item := &items[i]
		known, grade := lastGrade(item), anomaly.Grade(item.Severity)
		if item.Ended != 0 {
			out = append(out, postable(&item.Alert, known, past(item.Raised), past(item.Ended)))
			continue
		}
		if known != grade { // different labels make a different alert
			out = append(out, postable(&item.Alert, known, past(item.Raised), now))
		}
		out = append(out, postable(&item.Alert, grade, past(item.Raised), expires))
	}
	return out
}

// postable uses only facts that never change as labels, except for the grade. Its times are the cluster's, because the
// clock of a device may be wrong.
func postable(a *alertlog.Alert, grade string, starts, ends time.Time) postableAlert {
	p := postableAlert{
		Labels: map[string]string{
			"alertname": cmp.Or(a.Rule(), oneLine(a.FirstCause), "finding"), "severity": grade, "anomaly_id": a.ID,
			"device_id": a.Device, "sensor": oneLine(a.FirstSensor), "groups": a.Groups, "source": a.Source(),
		},
		Annotations: map[string]string{"summary": summary(a), "acknowledged_by": oneLine(a.AckedBy)},
		StartsAt:    starts.UTC(), EndsAt: ends.UTC(),
	}
	empty := func(_, value string) bool { return value == "" }
	maps.DeleteFunc(p.Labels, empty)
	maps.DeleteFunc(p.Annotations, empty)
	return p
}
