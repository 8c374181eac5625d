package limits

import (
	"encoding/json"
	"fmt"
	"maps"
	"time"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/telemetry"
)

// Name is the kind and the name of the document.
const Name = "retention-limits"

// Values are the replicated keys. 0 is forever, but for Minutes the default.
type Values struct {
	Readings   time.Duration `json:"retention_ns"`
	Aggregates time.Duration `json:"aggregate_retention_ns"`
	Minutes    time.Duration `json:"minute_retention_ns"`
}

type document struct {
	InForce    *Values                     `json:"in_force,omitempty"` // nil until all members have declared theirs
	Configured map[telemetry.NodeID]Values `json:"configured"`

	Access           Access                      `json:"access,omitempty"` // in force; a section is missing until the nodes have agreed on it
	ConfiguredAccess map[telemetry.NodeID]Access `json:"configured_access,omitempty"`
}

func parse(text string) (d document, err error) {
	if text != "" {
		if err := json.Unmarshal([]byte(text), &d); err != nil {
			return document{}, fmt.Errorf("decode the limits of retention: %w", err)
		}
	}
	return d, nil
}

// Kind describes the document.
func Kind() settings.Kind {
	return settings.Kind{Name: Name, Max: 1, BytesMax: meta.DocumentBytesMax, Check: func(texts map[string]string, name string) error {
		_, err := parse(texts[name])
		return err
	}}
}

// InForce returns the values by configuration key, or nil if there are none yet.
func InForce(state *meta.State) map[string]time.Duration {
	d, _ := parse(state.Settings[Name].Texts[Name]) // an invalid document has no values
	if d.InForce == nil {
		return nil
	}
	return d.InForce.byKey()
}

func (v *Values) byKey() map[string]time.Duration {
	return map[string]time.Duration{
		"store.retention":           v.Readings,
		"store.aggregate_retention": v.Aggregates,
		"store.minute_retention":    v.Minutes,
	}
}

// Texts returns all replicated keys as texts: the values in force, and those that each member has last declared.
func Texts(state *meta.State) (inForce map[string]string, configured map[telemetry.NodeID]map[string]string) {
	d, _ := parse(state.Settings[Name].Texts[Name]) // an invalid document has no values
	configured = map[telemetry.NodeID]map[string]string{}
	for id, values := range d.Configured {
		configured[id] = texts(&values, d.ConfiguredAccess[id])
	}
	return texts(d.InForce, d.Access), configured
}

func texts(values *Values, access Access) map[string]string {
	all := map[string]string{}
	for _, section := range access {
		maps.Copy(all, section)
	}
	if values != nil {
		for key, value := range values.byKey() {
			all[key] = value.String()
		}
	}
	return all
}

func longer(a, b time.Duration) time.Duration {
	if a == 0 || b == 0 {
		return 0
	}
	return max(a, b)
}

// declare returns the document with the configuration of a node, and without former members.
func (d document) declare(self telemetry.NodeID, own Values, members []telemetry.NodeID) document {
	next := d
	next.Configured = map[telemetry.NodeID]Values{}
	for _, id := range members {
		if id == self {
			next.Configured[id] = own
		} else if values, ok := d.Configured[id]; ok {
			next.Configured[id] = values
		}
	}
	complete := len(next.Configured) == len(members)
	if d.InForce == nil && !complete {
		return next
	}
	previous := own
	if d.InForce != nil {
		previous = *d.InForce
	}
	resolve := func(key func(Values) time.Duration, merge func(a, b time.Duration) time.Duration) time.Duration {
		agreed, value := complete, key(previous)
		for _, values := range next.Configured {
			agreed = agreed && key(values) == key(own)
			value = merge(value, key(values))
		}
		if agreed {
			return key(own)
		}
		return value
	}
	next.InForce = &Values{
		Readings:   resolve(func(v Values) time.Duration { return v.Readings }, longer),
		Aggregates: resolve(func(v Values) time.Duration { return v.Aggregates }, longer),
		// Its default can be longer or shorter than another value.
		Minutes: resolve(func(v Values) time.Duration { return v.Minutes }, func(kept, _ time.Duration) time.Duration { return kept }),
	}
	return next
}
