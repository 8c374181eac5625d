package console

import (
	"cmp"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/telemetry"
)

// How much a device's page shows of each kind.
const (
	sensorsShown  = 100 // until all are asked for; a device may have 4,096
	sensorTabs    = 8
	recentShown   = 10 // anomalies, commands, jobs and messages
	commandsAsked = 2000
)

// section is a part of a page that may fail while the others stand.
type section[T any] struct {
	Value   T
	Problem string
}

// take notes an answer. What is not found is empty, as is a feature that the cluster does not have yet.
func (s *section[T]) take(value T, err error) {
	if s.Value = value; err != nil && !errors.Is(err, v1.ErrNotFound) {
		s.Problem = detail(err)
	}
}

// unscoped reports whether the visitor may see all devices. Otherwise each refresh would add a refusal to the audit log.
func (s *section[T]) unscoped(v *visit) bool {
	if v.who.Scope.HasGroups() {
		s.Problem = "not available with access that is limited to device groups"
	}
	return !v.who.Scope.HasGroups()
}

type devicePage struct {
	ID      string
	Known   bool
	Device  v1.Device
	Problem string // why nothing is known of it now

	Plot       *plot
	Timeline   *timeline // replaces the plot of the same sensor and period
	Tabs       []string  // sensors
	Sensors    int       // Latest may show fewer
	Latest     []v1.Reading
	Attributes []deviceAttribute

	Thresholds  section[[]threshold]
	Connection  section[v1.MQTTClient]
	Anomalies   section[anomalyPage]
	Trace       section[v1.Trace]
	Diagnosis   section[v1.Diagnosis]
	Shadow      section[shadowState]
	Shadows     section[[]string]
	Commands    section[v1.CommandList] // the latest first
	Jobs        section[[]v1.JobExecution]
	Credentials section[v1.DeviceCredentials]
	CommandID   string // of one that is sent from this page, so that a second click sends no second one
}

type deviceAttribute struct {
	telemetry.Attribute
	Others string // address of the devices that have it, too
}

type shadowState struct {
	Desired, Reported, Delta json.RawMessage
	Version                  uint64
}

func showDevice(v *visit) (answer, error) {
	p := devicePage{ID: v.r.PathValue("id"), CommandID: v1.NewCommandID()}
	if !telemetry.ValidDeviceID(p.ID) {
		return nil, failure(http.StatusNotFound, "Invalid device id %.140q: use 1 to 128 characters from A-Z a-z 0-9 . _ : @ = ~ -. See the Devices page.", p.ID)
	}
	var err error
	path := "/api/v1/devices/" + url.PathEscape(p.ID)
	together(
		func() { p.Device, err = deviceOf(v, p.ID) },
		func() {
			if p.Connection.unscoped(v) {
				p.Connection.take(v.api.MQTTClient(v.ctx(), p.ID))
			}
		},
		func() {
			p.Anomalies.take(readAnomalies(v, url.Values{"device": {p.ID}, "limit": {strconv.Itoa(recentShown)}}))
		},
		func() {
			p.Trace.take(get[v1.Trace](v, path+"/trace", url.Values{"limit": {strconv.Itoa(recentShown)}}))
		},
		func() { p.Shadow.take(shadowOf(v, client.ShadowID{Device: p.ID, Name: v.r.URL.Query().Get("shadow")})) },
		func() { p.Diagnosis = diagnose(v, p.ID) },
		func() { p.Shadows.take(v.api.Shadows(v.ctx(), p.ID)) },
		func() { p.Commands.take(commandsOf(v, p.ID)) },
		func() { p.Jobs.take(v.api.DeviceJobs(v.ctx(), p.ID)) },
		func() {
			if v.MayManage() {
				p.Credentials.take(v.api.Credentials(v.ctx(), p.ID))
			}
		})
	slices.Reverse(p.Jobs.Value)
	p.Jobs.Value = p.Jobs.Value[:min(len(p.Jobs.Value), recentShown)]
	switch {
	case errors.Is(err, v1.ErrNotFound): // its refusals may say why
		return view{template: "device", title: p.ID, data: p, status: http.StatusNotFound}, nil
	case errors.Is(err, v1.ErrUnavailable): // the nodes still know where its messages wait
		p.Problem = detail(err)
		return view{template: "device", title: p.ID, data: p}, nil
	case err != nil:
		return nil, err
	}
	p.Known = true
	if err := p.describe(v.r.URL.Query()); err != nil {
		return nil, err
	}
	if err := p.applyDates(v.r.URL.Query()); err != nil {
		return nil, err
	}
	if p.Timeline != nil {
		p.Timeline.read(v, p.Plot)
	} else if p.Plot != nil && !v.refresh {
		p.Thresholds.take(readThresholds(v, &p.Device, p.Plot.Sensor))
		p.Plot.Thresholds = p.Thresholds.Value
	}
	return view{template: "device", title: p.ID, data: p}, nil
}

// GroupChoices lists the attributes by which the fleet can be grouped, with the site first.
func (p devicePage) GroupChoices() (names []string) {
	for _, a := range p.Attributes {
		switch {
		case a.Key == "site":
			names = slices.Insert(names, 0, a.Key)
		case a.Key == telemetry.FleetGroup:
			names = append(names, "group")
		case !strings.HasSuffix(a.Key, ".unit") && !strings.HasPrefix(a.Key, telemetry.FleetPrefix):
			names = append(names, a.Key)
		}
	}
	return names
}

// deviceOf also knows devices that have nothing but credentials.
func deviceOf(v *visit, id string) (v1.Device, error) {
	d, err := v.api.Device(v.ctx(), id)
	if errors.Is(err, v1.ErrNotFound) {
		if h, err := v.api.DeviceHealth(v.ctx(), id); err == nil {
			return v1.Device{ID: id, Health: &h.Health}, nil
		}
	}
	return d, err
}

// describe chooses what is shown of the device itself.
func (p *devicePage) describe(query url.Values) (err error) {
	for _, a := range sortedAttributes(p.Device.Attributes) {
		p.Attributes = append(p.Attributes, deviceAttribute{a, devicesWhere(withAttribute(a.Key, a.Value))})
	}
	all := p.Device.AllLatest()
	p.Sensors = len(all)
	if p.Latest = all; query.Get("sensors") != "all" {
		p.Latest = all[:min(len(all), sensorsShown)]
	}
	if len(all) == 0 {
		return nil
	}
	sensor := query.Get("sensor")
	for _, a := range p.Device.Anomalies { // what is wrong comes first
		if hasSensor(all, a.Sensor) {
			sensor = cmp.Or(sensor, a.Sensor)
		}
	}
	sensor = cmp.Or(sensor, all[0].Sensor)
	for _, r := range all[:min(len(all), sensorTabs)] {
		p.Tabs = append(p.Tabs, r.Sensor)
	}
	if !hasSensor(all, sensor) {
		return failure(http.StatusNotFound, "%s has no sensor %.140q. It has %d, such as %s.", p.ID, sensor, len(all), strings.Join(p.Tabs, ", "))
	}
	if !slices.Contains(p.Tabs, sensor) {
		p.Tabs = append(p.Tabs, sensor)
	}
	latest := latestOf(all, sensor)
	if query.Get("view") == "forecast" {
		p.Plot = newPlot(p.ID, sensor)
		p.Plot.Forecast = forecastAddress(p.ID, sensor, query)
		return nil
	}
	if as := query.Get("view"); as == "timeline" || as != "plot" && latest.Quality&(telemetry.QualityText|telemetry.QualityBool) != 0 {
		p.Timeline = &timeline{}
	}
	untilLast := query.Get("end") == "last"
	if length, err := duration.Parse(query.Get("period")); err == nil && p.Timeline != nil && !query.Has("end") {
		untilLast = time.Since(latest.Time.Time()) > length // states are reported when they change, so silence is no fault
	}
	p.Plot, err = plotOfPeriod(p.ID, latest, query.Get("period"), untilLast)
	return err
}

func latestOf(latest []v1.Reading, sensor string) *v1.Reading {
	if i := slices.IndexFunc(latest, func(r v1.Reading) bool { return r.Sensor == sensor }); i >= 0 {
		return &latest[i]
	}
	return nil
}

func hasSensor(latest []v1.Reading, sensor string) bool { return latestOf(latest, sensor) != nil }

func shadowOf(v *visit, id client.ShadowID) (state shadowState, err error) {
	s, err := v.api.Shadow(v.ctx(), id, false)
	if err == nil && len(s.State) > 0 {
		err = json.Unmarshal(s.State, &state)
	}
	state.Version = s.Version
	return state, err
}

// commandsOf has a Next if the latest ones may be missing: the API lists them as they were sent.
func commandsOf(v *visit, device string) (v1.CommandList, error) {
	list, err := get[v1.CommandList](v, "/api/v1/commands", url.Values{"device": {device}, "limit": {strconv.Itoa(commandsAsked)}})
	slices.Reverse(list.Commands)
	list.Commands = list.Commands[:min(len(list.Commands), recentShown)]
	return list, err
}
