package console

import (
	"cmp"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

// incident is the page of one alert.
type incident struct {
	v1.Alert
	Query  string // of the list, with its question mark
	Model  string // of an alert group, which has no device
	Of     section[v1.Device]
	Peers  section[peers]
	Plot   *plot
	Sensed bool // it is about a reading, not about silence or a rule

	Present *v1.Reading // the latest of its sensor, while it is open

	Muted bool // it is marked as normal, and may keep its rule silent

	Boolean bool // the reading is true or false, so a forecast means nothing
}

func showAlert(v *visit) (answer, error) {
	id := v.r.PathValue("id")
	a, err := v.api.Alert(v.ctx(), id)
	if errors.Is(err, v1.ErrNotFound) {
		return nil, failure(http.StatusNotFound, "Alert %.140q does not exist or has expired. See the Alerts page.", id)
	} else if err != nil {
		return nil, err
	}
	chosen, err := chosenRange(v.r.URL.Query(), alertPlotPrefix)
	if err != nil {
		return nil, err
	}
	in := describeIncident(v, &a)
	if in.Plot != nil {
		chosen.applyToPlot(in.Plot)
	}
	return view{template: "alert", data: in}, nil
}

func describeIncident(v *visit, a *v1.Alert) *incident {
	in := &incident{Alert: *a, Query: querySuffix(v), Sensed: a.Sensor != "" && a.Kind != telemetry.AlertRule}
	model, grouped := strings.CutPrefix(a.DeviceID, anomalies.GroupOf(""))
	if grouped {
		in.Model = model
	} else {
		in.Of.take(v.api.Device(v.ctx(), a.DeviceID))
	}
	in.Boolean = isBoolean(latestOf(in.Of.Value.Latest, a.Sensor))
	in.Present = presentReading(a, in.Of.Value.AllLatest())
	in.Muted = a.Normal && a.Kind == telemetry.AlertRule && mutesRule(v, a)
	if v.refresh {
		return in
	}
	if in.Plot = plotAmongPeers(v, a); in.Plot != nil {
		return in
	}
	device, sensor := a.DeviceID, a.Sensor
	if latest := in.Of.Value.Latest; len(latest) > 0 && !hasSensor(in.Of.Value.AllLatest(), sensor) { // silence shows in any
		sensor = latest[0].Sensor
	}
	in.Peers.take(peersOf(v, &in.Of.Value, cmp.Or(in.Model, in.Of.Value.Attributes[modelAttribute]), sensor))
	others := in.Peers.Value.ids()
	if grouped && len(others) > 0 {
		device, others = others[0], others[1:]
	} else if len(in.Of.Value.Latest) == 0 && !hasSensor(in.Of.Value.States, sensor) {
		return in
	}
	in.Plot = plotAround(device, sensor, &a.Anomaly)
	if a.Rule != "" && a.Threshold == nil && a.Closed == nil { // the alerts of older health rules do not record it
		current, _ := readThresholds(v, &in.Of.Value, sensor) // the plot is useful without it
		in.Plot.Thresholds = slices.DeleteFunc(current, func(t threshold) bool { return t.Rule != a.Rule })
	}
	in.Plot.Peers, in.Plot.Boolean = others, isBoolean(latestOf(in.Of.Value.Latest, sensor))
	return in
}

// mutesRule reports whether an alert that is marked as normal keeps its rule silent. A rule lists only its first muted devices, so
// the others are taken to be muted.
func mutesRule(v *visit, a *v1.Alert) bool {
	rules, _ := v.api.Rules(v.ctx()) // the page is useful without them
	i := slices.IndexFunc(rules, func(r v1.Rule) bool { return r.Name == a.Rule })
	if i < 0 {
		return false
	}
	listed := rules[i].MutedDevices
	if k := slices.IndexFunc(listed, func(d v1.MutedDevice) bool { return d.DeviceID >= a.DeviceID }); k >= 0 {
		return listed[k].DeviceID == a.DeviceID
	}
	return rules[i].Muted > len(listed)
}

func markNormal(v *visit) (answer, error) {
	id := v.r.PathValue("id")
	if v.r.PostFormValue("do") == "undo" {
		return unmute(v, id)
	}
	result, err := v.api.MarkAlertsNormal(v.ctx(), client.AlertQuery{}, v1.NormalRequest{IDs: []string{id}})
	if err := cmp.Or(err, unchangeable(result.Unknown)); err != nil {
		return nil, err
	}
	return seeOther{to: localPath(v.r.PostFormValue("back"), "/alerts"), notice: "Marked as normal."}, nil
}

func unmute(v *visit, id string) (answer, error) {
	result, err := v.api.MarkAlertsNormal(v.ctx(), client.AlertQuery{}, v1.NormalRequest{IDs: []string{id}, Undo: true})
	if err == nil && result.Alerts == 0 {
		return nil, failure(http.StatusConflict, "nothing was done: the condition of the rule has ended, or an edge agent has raised the alert")
	}
	return seeOther{to: "/alerts", notice: "The rule alerts for the device again."}, err
}

func acknowledge(v *visit) (answer, error) {
	req := v1.AcknowledgeRequest{IDs: []string{v.r.PathValue("id")}, Undo: v.r.PostFormValue("do") == "undo"}
	notice := "Acknowledged. No further notifications are sent until it closes."
	if req.Undo {
		notice = "The acknowledgement was withdrawn."
	}
	result, err := v.api.AcknowledgeAlerts(v.ctx(), client.AlertQuery{}, req)
	return seeOther{to: localPath(v.r.PostFormValue("back"), "/alerts"), notice: notice}, cmp.Or(err, unchangeable(result.Unknown))
}

// unchangeable returns the error for the IDs that a change of alerts has not found, or nil if there are none.
func unchangeable(unknown []string) error {
	if len(unknown) == 0 {
		return nil
	}
	return failure(http.StatusNotFound, "Alert %.140q does not exist, or closed too long ago. See the Alerts page.", unknown[0])
}
