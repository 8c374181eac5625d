package v1

import (
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/sluice-iot/sluice/telemetry"
)

// Kinds of a StateInterval.
const (
	StateText    = "text"
	StateBoolean = "boolean"
	StateNumber  = "number"
)

// StateInterval is a period in which a sensor kept one value.
type StateInterval struct {
	From     Time             `json:"from" doc:"time of the change to this state, or the start of the requested range"`
	To       *Time            `json:"to" doc:"time of the next change, or the end of the requested range; null if the state is still in force"`
	State    string           `json:"state" example:"RUN" doc:"a text, on or off for a boolean, or a number"`
	Kind     string           `json:"kind" enum:"text,boolean,number"`
	Status   telemetry.Status `json:"status,omitempty" enum:"bad,stale,uncertain,invalid" doc:"only with include=bad"`
	Readings int64            `json:"readings" doc:"readings in the interval; 0 if the state was last reported before the requested range"`
}

// TransformSchema declares to as nullable.
func (StateInterval) TransformSchema(_ huma.Registry, s *huma.Schema) *huma.Schema {
	s.Properties["to"].Nullable = true
	return s
}

// StateIntervalList answers GET /api/v1/devices/{id}/states.
type StateIntervalList struct {
	States []StateInterval `json:"states" nullable:"false"`
	Next   string          `json:"next,omitempty" doc:"cursor for the next page; absent on the last page. Earlier pages can be short or empty"`
}

// AllLatest returns Latest and States together, sorted by sensor.
func (d *Device) AllLatest() []Reading {
	all := slices.Concat(d.Latest, d.States)
	slices.SortFunc(all, func(a, b Reading) int { return strings.Compare(a.Sensor, b.Sensor) })
	return all
}
