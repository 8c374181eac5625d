package notify

import (
	"cmp"
	"maps"
	"net/url"
	"regexp"
	"strings"
	"time"
	"unicode"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/features/alerts/alertlog"
	"github.com/sluice-iot/sluice/telemetry"
)

// closedFiresFor is how long an alert fires that had closed before Alertmanager could report it. Alertmanager reports only
// alerts that still fire after its group_wait or group_interval, which default to 30 seconds and 5 minutes.
const closedFiresFor = 6 * time.Minute

// postableAlert is an element of the body of Alertmanager's POST /api/v2/alerts.
type postableAlert struct {
	Labels      map[string]string `json:"labels"`
	Annotations map[string]string `json:"annotations"`
	StartsAt    time.Time         `json:"startsAt"`
	EndsAt      time.Time         `json:"endsAt"`

	GeneratorURL string `json:"generatorURL,omitempty"`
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
	for i := range items {
		item := &items[i]
		known, grade := lastGrade(item), anomaly.Grade(item.Severity)
		starts, ends := time.UnixMicro(min(item.Raised, now.UnixMicro())), expires
		switch {
		case item.Ended != 0 && (!item.Notified || item.Past()):
			ends = now.Add(closedFiresFor)
		case item.Ended != 0:
			grade, ends = known, time.UnixMicro(min(max(item.Ended, item.Closed), now.UnixMicro()))
		}
		if known != grade { // different labels make a different alert
			out = append(out, postable(&item.Alert, known, starts, now))
		}
		out = append(out, postable(&item.Alert, grade, starts, ends))
		out[len(out)-1].GeneratorURL = r.link(&item.Alert)
	}
	return out
}

// postable uses only facts that never change as labels, except for the grade. Its times are the cluster's, because the
// clock of a device may be wrong.
func postable(a *alertlog.Alert, grade string, starts, ends time.Time) postableAlert {
	p := postableAlert{
		Labels: map[string]string{
			"alertname": cmp.Or(firstRule(a), oneLine(a.FirstCause), "finding"), "severity": grade, "anomaly_id": a.ID,
			"device_id": a.Device, "sensor": oneLine(a.FirstSensor), "groups": a.Groups, "source": a.Source(),
		},
		Annotations: map[string]string{"summary": summary(a), "acknowledged_by": oneLine(a.AckedBy)},
		StartsAt:    starts.UTC(), EndsAt: ends.UTC(),
	}
	p.Annotations["kind"], p.Annotations["gateway"] = string(a.Typed().Kind), a.Gateway
	p.Annotations["opened"] = time.UnixMicro(a.Opened).UTC().Format(time.RFC3339)
	if a.Ended != 0 {
		p.Annotations["end_reason"] = string(a.EndReason)
		p.Annotations["closed"] = time.UnixMicro(a.Closed).UTC().Format(time.RFC3339)
	}
	addAttributes(p.Labels, a.Labels)
	if a.Labels == "" {
		addAttributes(p.Annotations, a.Attributes)
	}
	if a.Kind == telemetry.AlertCluster {
		p.Labels["kind"], p.Annotations["runbook_url"] = string(a.Kind), p.Labels["runbook"]
		delete(p.Labels, "runbook")
	}
	empty := func(_, value string) bool { return value == "" }
	maps.DeleteFunc(p.Labels, empty)
	maps.DeleteFunc(p.Annotations, empty)
	return p
}

var notInLabelName = regexp.MustCompile(`[^a-zA-Z0-9_]`)

// addAttributes gives a prefix to names that are taken or invalid, so that a device cannot set its own severity.
func addAttributes(labels map[string]string, attributes telemetry.AlertAttributes) {
	for key, value := range attributes.All() {
		if key == telemetry.FleetGroup {
			continue
		}
		name := notInLabelName.ReplaceAllString(key, "_")
		if _, taken := labels[name]; taken || name == "kind" || !unicode.IsLetter(rune(name[0])) {
			name = "attribute_" + name
		}
		labels[name] = oneLine(value)
	}
}
