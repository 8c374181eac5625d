package limits

import (
	"encoding/json"
	"fmt"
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
	return map[string]time.Duration{
		"store.retention":           d.InForce.Readings,
		"store.aggregate_retention": d.InForce.Aggregates,
		"store.minute_retention":    d.InForce.Minutes,
	}
}

func longer(a, b time.Duration) time.Duration {
	if a == 0 || b == 0 {
		return 0
	}
	return max(a, b)
}

// declare returns the document with the configuration of a node, and without former members.
func (d document) declare(self telemetry.NodeID, own Values, members []telemetry.NodeID) document {
	next := document{InForce: d.InForce, Configured: map[telemetry.NodeID]Values{}}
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
