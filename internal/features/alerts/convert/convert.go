// Package convert converts stored alerts to their documents in the API.
package convert

import (
	"maps"
	"slices"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/api/v1/alertapi"
	"github.com/sluice-iot/sluice/api/v1/apitype"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

// AlertOf returns the document of an alert.
func AlertOf(stored *telemetry.Anomaly) alertapi.Alert {
	a := stored.Typed()
	doc := alertapi.Alert{Kind: a.Kind, Anomaly: AnomalyOf(&a), Gateway: a.Gateway, Attributes: maps.Collect(a.Attributes.All())}
	doc.Groups = slices.Collect(telemetry.Items(doc.Attributes[telemetry.FleetGroup]))
	delete(doc.Attributes, telemetry.FleetGroup)
	return doc
}

// AnomalyOf returns the part of the document that the event stream has.
func AnomalyOf(a *telemetry.Anomaly) alertapi.Anomaly {
	shares, detail, threshold := anomalies.Explain(a)
	w := alertapi.Anomaly{
		ID: a.ID, DeviceID: a.Device, Sensor: a.Sensor, Opened: apitype.Time(a.Opened),
		Severity: apitype.Float(a.Severity), Cause: a.Cause,
		Value: apitype.Float(a.Value), Expected: apitype.Float(a.Expected), Low: apitype.Float(a.Low), High: apitype.Float(a.High),
		Grade: anomaly.Grade(a.Severity), Shares: shares, Normal: a.Normal, Source: a.Source(),
		Detail: detail, Past: a.Past(), Rule: anomalies.RuleOf(a), EndReason: a.EndReason,
	}
	if threshold {
		w.Threshold = new(w.Expected)
	}
	if a.AckedBy != "" {
		w.Acknowledged = &alertapi.Acknowledgement{By: a.AckedBy, Time: apitype.Time(a.Acked)}
	}
	if a.Closed != 0 {
		closed := apitype.Time(a.Closed)
		w.Closed = &closed
	}
	return w
}
