package console

import (
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	valuesShown = 2 // of each device in the list
	// presentMax is how long a list waits for the latest values and connections, without which it is still useful.
	presentMax = 5 * time.Second
)

// latestValues returns the latest readings by device. Without sensors, it returns those of all.
func latestValues(v *visit, ids, sensors []string) map[string][]v1.Reading {
	byDevice := map[string][]v1.Reading{}
	if len(ids) == 0 {
		return byDevice
	}
	list, _ := getWithin[v1.DeviceReadingList](v, presentMax, "/api/v1/latest", url.Values{"devices": {strings.Join(ids, ",")}, "sensor": sensors})
	for _, r := range slices.Concat(list.Readings, list.States) {
		byDevice[r.DeviceID] = append(byDevice[r.DeviceID], r.Reading)
	}
	return byDevice
}

func connectedClients(v *visit, ids []string) map[string]bool {
	connected := map[string]bool{}
	if len(ids) == 0 || v.who.Scope != nil { // clients belong to no device group
		return connected
	}
	list, _ := getWithin[v1.MQTTClientList](v, presentMax, "/api/v1/clients", url.Values{"id": ids})
	for i := range list.Clients {
		connected[list.Clients[i].ID] = list.Clients[i].Connected
	}
	return connected
}

// addPresent adds the latest values and the connections to a page of devices.
func addPresent(v *visit, rows []deviceRow) {
	var ids []string
	for i := range rows {
		ids = append(ids, rows[i].ID)
	}
	var values map[string][]v1.Reading
	var connected map[string]bool
	together(
		func() { values = latestValues(v, ids, nil) },
		func() { connected = connectedClients(v, ids) })
	for i := range rows {
		row := &rows[i]
		all := row.withGaugesLast(values[row.ID])
		row.Connected = connected[row.ID]
		row.Values = all[:min(len(all), valuesShown)]
		row.MoreValues = len(all) - len(row.Values)
	}
}

// withGaugesLast moves the battery and the signal, which have their own columns, behind the other sensors.
func (r *deviceRow) withGaugesLast(readings []v1.Reading) []v1.Reading {
	var own, gauges []v1.Reading
	for _, reading := range readings {
		reads := func(g *v1.Gauge) bool { return g != nil && g.Sensor == reading.Sensor }
		if r.Health != nil && (reads(r.Health.Battery) || reads(r.Health.Signal)) {
			gauges = append(gauges, reading)
		} else {
			own = append(own, reading)
		}
	}
	return append(own, gauges...)
}

// PerHour has two digits below ten, because a rate is an estimate.
func (r deviceRow) PerHour() string {
	x := float(r.Health.Rate)
	if x >= 10 || math.IsNaN(x) {
		return count(x)
	}
	const digits = 2
	rounded, _ := strconv.ParseFloat(strconv.FormatFloat(x, 'g', digits, 64), 64)
	return strconv.FormatFloat(rounded, 'f', -1, 64)
}

// brief is a reading in a list.
func brief(r v1.Reading) string {
	const charactersMax = 32
	if r.Text != nil || r.Quality&telemetry.QualityBool != 0 {
		return clip(charactersMax, reading(r))
	}
	return number(r.Value)
}

// followsSensor reports whether the latest reading of an alert's sensor shows how the alert has developed.
func followsSensor(a *v1.Alert) bool {
	return a.Closed == nil && a.Sensor != "" && a.Cause != "missing data" && !strings.HasPrefix(a.DeviceID, anomalies.GroupOf(""))
}

// presentReading returns the latest reading of an open alert's sensor, or nil.
func presentReading(a *v1.Alert, latest []v1.Reading) *v1.Reading {
	if r := latestOf(latest, a.Sensor); r != nil && followsSensor(a) {
		return r
	}
	return nil
}

// presentOfAlerts returns the latest readings that differ from those of the openings, by alert.
func presentOfAlerts(v *visit, alerts []v1.Alert) map[string]*v1.Reading {
	var ids, sensors []string
	for i := range alerts {
		if a := &alerts[i]; followsSensor(a) && telemetry.ValidDeviceID(a.DeviceID) {
			ids = append(ids, a.DeviceID)
			sensors = append(sensors, a.Sensor)
		}
	}
	latest := latestValues(v, ids, sensors)
	present := map[string]*v1.Reading{}
	for i := range alerts {
		a := &alerts[i]
		if r := presentReading(a, latest[a.DeviceID]); r != nil && (r.Value != a.Value || r.Condition != "") {
			present[a.ID] = r
		}
	}
	return present
}
