package console

import (
	"cmp"
	"net/url"
	"slices"
	"strconv"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

const (
	modelAttribute = "model" // devices that have the same are peers, as in alert groups
	peersAsked     = 200
	peersShown     = 5
)

// peers are devices of the kind of one, with their latest readings of a sensor: is it only this one?
type peers struct {
	Kind, Name string // "model" or "group"; "" if the device has neither
	Sensor     string
	where      string

	Some              []v1.DeviceReading // the most surprising ones
	Compared          int
	Sample            bool // there are more
	Low, Median, High v1.Float
}

func peersOf(v *visit, d *v1.Device, model, sensor string) (p peers, err error) {
	switch {
	case model != "":
		p = peers{Kind: "model", Name: model, where: "attributes." + modelAttribute + " = " + quoted(model)}
	case d.Health != nil && len(d.Health.Groups) > 0:
		p = peers{Kind: "group", Name: d.Health.Groups[0], where: "group = " + quoted(d.Health.Groups[0])}
	}
	if p.Sensor = sensor; p.where == "" || sensor == "" {
		return p, nil
	}
	list, err := get[v1.DeviceReadingList](v, "/api/v1/latest", url.Values{"where": {p.where}, "sensor": {sensor}, "limit": {strconv.Itoa(peersAsked)}})
	all := slices.DeleteFunc(list.Readings, func(r v1.DeviceReading) bool { return r.DeviceID == d.ID })
	if len(all) == 0 {
		return p, err
	}
	p.Compared, p.Sample = len(all), list.Next != ""
	slices.SortFunc(all, func(a, b v1.DeviceReading) int { return cmp.Compare(a.Value, b.Value) })
	p.Low, p.Median, p.High = all[0].Value, all[len(all)/2].Value, all[len(all)-1].Value
	slices.SortFunc(all, func(a, b v1.DeviceReading) int {
		return cmp.Or(cmp.Compare(b.Score, a.Score), cmp.Compare(a.DeviceID, b.DeviceID))
	})
	p.Some = all[:min(len(all), peersShown)]
	return p, nil
}

func (p peers) ids() (ids []string) {
	for _, r := range p.Some {
		ids = append(ids, r.DeviceID)
	}
	return ids
}

// Query selects all of them, or those with an open anomaly, for /devices and /device-count.
func (p peers) Query(anomalous bool) string {
	if anomalous {
		return "?where=" + url.QueryEscape(p.where+" and anomaly")
	}
	return "?where=" + url.QueryEscape(p.where)
}
