// Package detection has the settings of the anomaly detectors: a target of false alarms, and what sensors can
// measure. The cluster has one document of them (package cluster/settings). Every shard has them in its replicated
// state, too, because all replicas must judge a reading alike; its leader keeps that in line with the document.
//
// It owns no goroutine. A Control may be used from any one.
package detection

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/anomaly/peers"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
)

// Kind and Document are where the cluster keeps the settings.
const (
	Kind     = "detection"
	Document = "default"
)

// rangesMax is what a shard takes.
const rangesMax = 1024

// Settings are what an operator has decided. They are not changed once a shard may read them.
type Settings struct {
	// AlarmsPerDeviceMonth is how many false alarms a device may raise in 30 days; 0 is the default.
	AlarmsPerDeviceMonth float64 `json:"alarms_per_device_month,omitempty"`
	// EndAfter is anomaly.Params.EndAfter.
	EndAfter time.Duration `json:"end_after_ns,omitempty"`
	// Ranges are what sensors can measure, by their names.
	Ranges map[string]Range `json:"ranges,omitempty"`
	// MinChanges are the smallest deviations that may alert, by sensor.
	MinChanges map[string]float64 `json:"min_changes,omitempty"`
	// Peers are the comparisons between devices, by name.
	Peers map[string]peers.Comparison `json:"peers,omitempty"`
	// PeerOrigins has the IDs of comparisons that differ from their names; see package origin.
	PeerOrigins map[string]string `json:"peer_origins,omitempty"`
}

// Range is the least and the largest value.
type Range struct {
	Min float64 `json:"min"`
	Max float64 `json:"max"`
}

// Of are the settings that a shard has.
func Of(alarms float64, ranges []anomalies.Range) *Settings {
	s := &Settings{AlarmsPerDeviceMonth: alarms, Ranges: map[string]Range{}}
	for _, r := range ranges {
		s.Ranges[r.Sensor] = Range{r.Min, r.Max}
	}
	return s
}

// Parse reads a document; without one, nothing has been decided.
func Parse(text string) (*Settings, error) {
	s := &Settings{}
	if text != "" {
		if err := json.Unmarshal([]byte(text), s); err != nil {
			return nil, fmt.Errorf("read detector settings: %w", err)
		}
	}
	if s.Ranges == nil {
		s.Ranges = map[string]Range{}
	}
	return s, nil
}

// Text is the document.
func (s *Settings) Text() (string, error) {
	b, err := json.Marshal(s)
	return string(b), err
}

// Alarms is the target in force.
func (s *Settings) Alarms() float64 {
	return cmp.Or(s.AlarmsPerDeviceMonth, anomaly.DefaultParams().AlarmsPerDeviceMonth)
}

// List has the ranges by the names of their sensors.
func (s *Settings) List() []anomalies.Range {
	out := make([]anomalies.Range, 0, len(s.Ranges))
	for _, name := range slices.Sorted(maps.Keys(s.Ranges)) {
		out = append(out, anomalies.Range{Sensor: name, Min: s.Ranges[name].Min, Max: s.Ranges[name].Max})
	}
	return out
}

// Check says what is wrong with a document; it has the form that package cluster/settings wants.
func Check(texts map[string]string, name string) error {
	s, err := Parse(texts[name])
	if err != nil {
		return err
	}
	return s.validate()
}

// validate refuses what a shard would refuse, with device.ErrInvalid.
func (s *Settings) validate() error {
	if err := validAlarms(s.Alarms()); err != nil {
		return err
	}
	p := anomaly.DefaultParams()
	p.EndAfter = s.EndAfter
	if err := p.Validate(); err != nil {
		return fmt.Errorf("%w: %w", device.ErrInvalid, err)
	}
	for _, r := range s.List() {
		if err := validRange(&r); err != nil {
			return err
		}
	}
	if len(s.Ranges) > rangesMax {
		return fmt.Errorf("%w: %d sensors already have a range, which is the limit: clear one first", device.ErrInvalid, rangesMax)
	}
	if err := s.validateSensors(); err != nil {
		return fmt.Errorf("%w: %w", device.ErrInvalid, err)
	}
	return nil
}

func validAlarms(perMonth float64) error {
	p := anomaly.DefaultParams()
	p.AlarmsPerDeviceMonth = perMonth
	if err := p.Validate(); err != nil {
		return fmt.Errorf("%w: %w", device.ErrInvalid, err)
	}
	return nil
}

func validRange(r *anomalies.Range) error {
	if !utf8.ValidString(r.Sensor) { // JSON would change it
		return fmt.Errorf("%w: sensor name %q is not valid UTF-8", device.ErrInvalid, r.Sensor)
	}
	return r.Validate()
}

// Equal reports whether two settings have the same effect.
func (s *Settings) Equal(other *Settings) bool {
	return s.Alarms() == other.Alarms() && s.EndAfter == other.EndAfter && maps.Equal(s.Ranges, other.Ranges)
}

// Requests bring a shard that has other settings in line. Ranges are cleared first, so that there is room.
func (s *Settings) Requests(has *Settings) (out [][]byte) {
	if s.Alarms() != has.Alarms() {
		out = append(out, anomalies.Target(s.AlarmsPerDeviceMonth))
	}
	if s.EndAfter != has.EndAfter {
		out = append(out, anomalies.EndAfter(s.EndAfter))
	}
	for _, r := range has.List() {
		if _, keep := s.Ranges[r.Sensor]; !keep {
			out = append(out, anomalies.Measures(r, false))
		}
	}
	for _, r := range s.List() {
		if old, ok := has.Ranges[r.Sensor]; !ok || old != s.Ranges[r.Sensor] {
			out = append(out, anomalies.Measures(r, true))
		}
	}
	return out
}

// Merge makes one document of what the shards have from releases without one, given in the order of their
// numbers; nil if no shard can tell. Those releases wrote a change to one shard after the other in that order and
// stopped at the first failure. So where shards differ, the first one that has a value has the newest. What any of
// them has is kept, because a shard that was lost and began anew has nothing. The result is always valid.
func Merge(shards []Shard) (out *Settings) {
	usual := (&Settings{}).Alarms()
	for _, s := range shards {
		if s.Has == nil {
			continue
		}
		if out == nil {
			out = &Settings{Ranges: map[string]Range{}}
		}
		if out.AlarmsPerDeviceMonth == 0 && s.Has.Alarms() != usual {
			out.AlarmsPerDeviceMonth = s.Has.AlarmsPerDeviceMonth
		}
		for _, r := range s.Has.List() {
			if _, known := out.Ranges[r.Sensor]; !known && len(out.Ranges) < rangesMax && validRange(&r) == nil {
				out.Ranges[r.Sensor] = s.Has.Ranges[r.Sensor]
			}
		}
	}
	return out
}
