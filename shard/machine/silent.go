package machine

import (
	"encoding/json"
	"fmt"
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/footprint"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/credentials"
	"github.com/sluice-iot/sluice/telemetry"
)

// A shard does not know which readings the store still has. So it lists what is silent, the caller asks the store, and the
// request to forget checks the silence again.

// BudgetKind is the component that answers a SilentQuery.
const BudgetKind = budgetKind

// silentPage bounds the entries of one response. Each costs the caller a query of the store.
const silentPage = 1024

// SilentQuery asks for what has been silent since a time. The response is a [SilentPage] as JSON.
type SilentQuery struct {
	Before int64  // microseconds
	Age    int64  // by which a silent series is behind the newest one of its device
	From   uint32 `json:",omitempty"` // SilentPage.Next
	// OnlyFull selects only the series of devices that are near device.SeriesMax.
	OnlyFull bool `json:",omitempty"`
	// AlertsBefore, unless it is 0, also asks for alerts that were closed before that time.
	AlertsBefore int64 `json:",omitempty"`
}

// Question is the query for BudgetKind.
func (q *SilentQuery) Question() []byte {
	b, _ := json.Marshal(q) // numbers
	return b
}

// Silent is what a shard may forget once the store has no readings of it.
type Silent struct {
	Devices  []string       `json:",omitempty"` // without credentials, shadow, session or a state that an operator has set
	Series   []SilentSeries `json:",omitempty"`
	Departed []string       `json:",omitempty"` // devices that were deleted without their readings
	Alerts   bool           `json:",omitempty"` // see SilentQuery.AlertsBefore
}

// SilentSeries are numeric series of one device.
type SilentSeries struct {
	Device  string
	Sensors []string
}

// SilentPage is the response to a SilentQuery.
type SilentPage struct {
	Silent
	Next uint32 // 0 after the last page
}

// forgetSilent is the body of ForgetSilent.
type forgetSilent struct {
	Query SilentQuery
	Silent
}

// Forgotten counts the effects of ForgetSilent, whose response it is as JSON.
type Forgotten struct{ Devices, Series int }

// ForgetSilent is a request that forgets those of up to DeletesMax entries of each list that still fulfil a query.
func ForgetSilent(q SilentQuery, silent Silent) []byte {
	body, _ := json.Marshal(forgetSilent{q, silent}) // numbers and texts
	return append(append(device.Request(budgetKind, feature.Version13), opForgetSilent), body...)
}

func (s *state) querySilent(lock sync.Locker, request []byte) ([]byte, error) {
	var q SilentQuery
	if err := json.Unmarshal(request, &q); err != nil {
		return nil, fmt.Errorf("%w: decode the query for silent devices: %w", device.ErrInvalid, err)
	}
	var page SilentPage
	found := 0
	remaining := func() uint32 {
		if page.Next != 0 {
			return 0
		}
		return s.devices.Devices.Len() - min(q.From, s.devices.Devices.Len())
	}
	footprint.Count(lock, remaining, func(i uint32) {
		dev := q.From + i
		id := s.devices.Devices.Peek(dev).ID
		if s.isSilent(dev, &q) {
			page.Devices = append(page.Devices, id)
			found++
		} else if sensors := s.silentSensors(dev, &q); len(sensors) > 0 {
			page.Series = append(page.Series, SilentSeries{id, sensors})
			found += len(sensors)
		}
		if found >= silentPage {
			page.Next = dev + 1
		}
	})
	if page.Next == 0 && !q.OnlyFull {
		lock.Lock()
		for _, d := range s.departed.All() {
			if d.Deleted < q.Before {
				page.Departed = append(page.Departed, d.Name)
			}
		}
		page.Alerts = q.AlertsBefore != 0 && s.anomalies.HasClosedBefore(q.AlertsBefore)
		lock.Unlock()
	}
	return json.Marshal(page)
}

// isSilent excludes a device that has never sent anything, because an operator has entered it.
func (s *state) isSilent(dev uint32, q *SilentQuery) bool {
	d := s.devices.Devices.Peek(dev)
	if q.OnlyFull || d.ID == "" || d.LastSeen >= q.Before || !(&subject{s: s, id: d.ID, dev: dev}).hasSent() {
		return false
	}
	account, hasAccount := s.credentials.StateOf(d.ID)
	_, _, hasSession := s.sessions.Connection(d.ID)
	return (!hasAccount || account == credentials.Deleted) && !hasSession && !s.features.HasDevice(d.ID) && s.lifecycle.Of(d.ID) == nil
}

// silentSensors compares the series with each other as well, so that a device with a wrong clock keeps those that it sends.
func (s *state) silentSensors(dev uint32, q *SilentQuery) (sensors []string) {
	if s.devices.Sensors(dev) < 2 || q.OnlyFull && s.devices.Sensors(dev) < s.crowdedFrom() {
		return nil
	}
	newest := int64(0)
	for n := range s.devices.EachSeries(dev) {
		newest = max(newest, s.devices.Series.Peek(n).Time)
	}
	before := min(q.Before, newest-q.Age)
	for n := range s.devices.EachSeries(dev) {
		if series := s.devices.Series.Peek(n); series.Known && series.Time < before {
			sensors = append(sensors, s.devices.Name(series.Sensor))
		}
	}
	if len(sensors) == 0 || !s.anomalies.Settled(dev) {
		return nil
	}
	return sensors
}

func (s *state) forgetSilent(at device.At, body []byte) ([]byte, error) {
	var r forgetSilent
	if err := json.Unmarshal(body, &r); err != nil {
		return nil, fmt.Errorf("%w: decode the silent devices: %w", device.ErrInvalid, err)
	}
	if replaysWithoutForgetting(at.Level) || max(len(r.Devices), len(r.Series), len(r.Departed)) > DeletesMax {
		return nil, fmt.Errorf("forget %d devices at feature level %d: %w", len(r.Devices), at.Level, device.ErrInvalid)
	}
	var done Forgotten
	for _, id := range r.Devices {
		if dev, ok := s.devices.Find(id); ok && s.isSilent(dev, &r.Query) {
			s.forget(at, id, false)
			s.departed.Forget(at, id, true) // that record only describes readings
			done.Devices++
		}
	}
	for _, series := range r.Series {
		done.Series += s.forgetSeries(&r.Query, series)
	}
	for _, id := range r.Departed {
		if d := s.departed.Of(id); d != nil && d.Deleted < r.Query.Before {
			s.departed.Forget(at, id, true)
		}
	}
	if r.Alerts {
		s.anomalies.DropClosedBefore(r.Query.AlertsBefore)
	}
	return json.Marshal(done)
}

func (s *state) forgetSeries(q *SilentQuery, series SilentSeries) int {
	dev, ok := s.devices.Find(series.Device)
	if !ok {
		return 0
	}
	silent := s.silentSensors(dev, q)
	slices.Sort(silent)
	slices.Sort(series.Sensors)
	removed := s.devices.RemoveSeries(dev, func(n uint32) bool {
		name := s.devices.Name(s.devices.Series.Peek(n).Sensor)
		_, isSilent := slices.BinarySearch(silent, name)
		_, isNamed := slices.BinarySearch(series.Sensors, name)
		return isSilent && isNamed
	})
	if removed > 0 {
		s.anomalies.SetSensors(dev)
		s.reclaim.trimmed = false
		s.reclaim.namesChecked = false
	}
	return removed
}

// crowdedFrom leaves room for the new sensors of a device between two passes.
func (s *state) crowdedFrom() uint32 {
	if replaysWithoutSpareSeries(s.level) {
		return device.SeriesMax
	}
	return device.SeriesMax - telemetry.SensorsMax
}
