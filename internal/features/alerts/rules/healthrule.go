package rules

import (
	"math"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/origin"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/shard/device/health"
)

// A health rule is a document of package shard/device/health, whose Watch evaluates it only in replay.

// ParseAny compiles a document that is a Spec or a health rule.
func ParseAny(name, text string) (*Rule, error) {
	if OnReadings(text) {
		return Parse(name, text)
	}
	parsed, err := health.ParseRules(map[string]string{name: text})
	if err != nil {
		return nil, err
	}
	spec := Spec{Condition: parsed[0].Where, Severity: parsed[0].Severity, ClearAfter: time.Duration(parsed[0].ClearAfter) * time.Second}
	spec.Origin = origin.Of(text)
	r := &Rule{Spec: spec, Name: name, Text: text, Health: true}
	return r, r.parseExpressions()
}

// healthCause returns the first measure of a health rule that the device has, or else the seconds since it was last seen.
func (s *State) healthCause(dev uint32, r *Rule, now int64) Cause {
	for _, m := range r.inputs[0].Filter.Measures() {
		x, ok := s.deps.Device(dev).Measure(m, now)
		if !ok {
			continue
		}
		c := Cause{Sensor: m.String(), Value: x, Threshold: math.NaN()}
		if m == filter.Battery || m == filter.Signal {
			gauge, _ := s.deps.Health.Gauge(dev, health.PartOf(m))
			c.Sensor = gauge.Sensor
		}
		return c
	}
	return Cause{Sensor: "last_seen", Value: s.silence(dev, now), Threshold: math.NaN(), silence: true}
}

// inherited reports whether a Watch has opened the alert of the track.
func (t *track) inherited() bool { return t.phase >= firing && t.alert.ID == "" }

// inherit continues the alerts that a Watch has opened for a health rule.
func (s *State) inherit(at device.At, r *installed) {
	for dev := range s.eachNumber {
		if !s.deps.Health.Raised(dev, r.ID()) {
			s.deps.Health.Lower(at, dev, r.ID()) // an alert that has left the list opens again
			continue
		}
		d := s.of(dev)
		if i, found := d.findTrack(r); !found {
			d.tracks = slices.Insert(d.tracks, i, track{rule: r, progress: progress{phase: firing}, quiet: s.deps.Anomalies.Imported(dev)})
		}
	}
}
