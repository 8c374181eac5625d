package scoring

import (
	"fmt"
	"math"
	"strings"

	"github.com/sluice-iot/sluice/anomaly/baseline"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	sensorsNamed = 3
	shareMin     = 0.05 // of a sensor that is named after the first
)

// Source is the source of a model's anomalies.
func Source(model string) string { return "model." + model }

// Series is the sensor under which an output is stored.
func Series(model, output string) string { return model + "." + output }

// Alerts turns the verdicts of a detector on one device into anomalies.
type Alerts struct {
	Model, Device string

	Active bool               // a fault lasts
	Open   *telemetry.Anomaly // that reports it; if nil, the next abnormal row opens one
	Silent bool               // the fault that lasts opens no anomaly
}

// Observe takes the next result and completes its values. It returns the anomaly if that has opened, become worse or closed.
// Later calls keep changing the same anomaly.
func (a *Alerts) Observe(time int64, r *Result) (changed *telemetry.Anomaly) {
	switch v := r.Verdict; {
	case v.Score > 1:
		a.Active = true
		severity := math.Round(min(100, 50+10*math.Log2(v.Score)))
		if a.Open == nil && !a.Silent {
			a.Open = a.describe(time, v)
		}
		if a.Open != nil && severity > a.Open.Severity {
			a.Open.Severity, changed = severity, a.Open
		}
	case v.Clear:
		changed = a.Close(time)
		a.Active, a.Silent = false, false
	}
	if a.Active {
		r.Values[1] = 1
	}
	return changed
}

// Close ends and returns the open anomaly, if there is one.
func (a *Alerts) Close(time int64) (closed *telemetry.Anomaly) {
	if closed, a.Open = a.Open, nil; closed != nil {
		closed.Closed = time
	}
	return closed
}

// describe names the sensors at the onset, before the fault has spread to others.
func (a *Alerts) describe(time int64, v *baseline.Result) *telemetry.Anomaly {
	nan := math.NaN()
	out := &telemetry.Anomaly{Device: a.Device, Opened: time, Cause: "model: " + a.Model, Value: nan, Expected: nan, Low: nan, High: nan}
	var named []string
	for i, c := range Leading(v) {
		if i == 0 {
			out.Sensor, out.Value, out.Expected = c.Sensor, c.Value, c.Expected
		}
		named = append(named, fmt.Sprintf("%s, share %.0f%%)", strings.TrimSuffix(c.String(), ")"), 100*c.Share))
	}
	out.ID, out.Shares = telemetry.FindingID(Source(a.Model), a.Device, out.Sensor, time), strings.Join(named, "; ")
	return out
}

// Leading returns the few contributions that explain a verdict, the largest first.
func Leading(v *baseline.Result) []baseline.Contribution {
	n := min(len(v.Contributions), sensorsNamed)
	for n > 1 && v.Contributions[n-1].Share < shareMin {
		n--
	}
	return v.Contributions[:n]
}
