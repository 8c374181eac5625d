package console

import (
	"cmp"
	"maps"
	"net/url"
	"slices"
	"strconv"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

const (
	devicesSampled = 200 // for the sensors that they have
	sensorsOffered = 100 // as checkboxes
)

// sensorChoices are the sensors that Explore offers.
type sensorChoices struct {
	Boxes      []sensorChoice
	Others     []string // suggested while typing
	Incomplete bool     // the fleet has further sensors, or could not be asked
}

type sensorChoice struct {
	Name   string
	Chosen bool
}

// chooseSensors lists the chosen sensors and those of the selected devices. If these are too many to read, it adds the sensors
// of the whole fleet, the most common ones first.
func chooseSensors(v *visit, p *panel) (out sensorChoices, _ error) {
	query := url.Values{"devices": {p.DeviceList()}, "where": {p.Where}, "limit": {strconv.Itoa(devicesSampled)}}
	sample, err := get[v1.DeviceReadingList](v, "/api/v1/latest", query)
	readings := slices.Concat(sample.Readings, sample.States)
	names := offeredSensors(readings)
	if err == nil && sample.Next != "" {
		fleet := v.console.sensors.of(v)
		out.Incomplete = fleet.incomplete
		if fleet.ranked && len(p.Devices) == 0 && p.Where == "" {
			names = slices.Concat(fleet.names, names)
		} else {
			names = slices.Concat(names, fleet.names)
		}
	}
	for i := range readings {
		names = append(names, readings[i].Sensor)
	}
	boxes := map[string]bool{}
	for _, name := range p.Sensors {
		boxes[name] = true
	}
	for _, name := range names {
		switch _, listed := boxes[name]; {
		case listed:
		case len(boxes) < sensorsOffered:
			boxes[name] = false
		default:
			out.Others = append(out.Others, name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(boxes)) {
		out.Boxes = append(out.Boxes, sensorChoice{name, boxes[name]})
	}
	slices.Sort(out.Others)
	out.Others = slices.Compact(out.Others)
	if len(out.Others) > fleetSensorsMax {
		out.Others = out.Others[:fleetSensorsMax]
		out.Incomplete = true
	}
	return out, err
}

// offeredSensors gives each device one vote, which its sensors share, so that a device with many names displaces no others.
func offeredSensors(readings []v1.DeviceReading) []string {
	sensorsOf, votes := map[string]float64{}, map[string]float64{}
	for _, r := range readings {
		sensorsOf[r.DeviceID]++
	}
	for _, r := range readings {
		votes[r.Sensor] += 1 / sensorsOf[r.DeviceID]
	}
	names := slices.SortedFunc(maps.Keys(votes), func(a, b string) int { return cmp.Or(cmp.Compare(votes[b], votes[a]), cmp.Compare(a, b)) })
	return names[:min(len(names), sensorsOffered)]
}
