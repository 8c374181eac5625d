package rules

import (
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/origin"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// requestBytesMax ends a request; the remaining changes follow in the next one.
const requestBytesMax = 256 << 10

// Source has the documents of the kind health.Settings.
type Source interface {
	// Documents returns them as this node knows them, and a number that changes with them. It does not block.
	Documents() (texts map[string]string, version uint64)
	// Refresh returns when this node has every change that was acknowledged before the call.
	Refresh(context.Context) error
}

// Set is the rules of a shard at one moment. Two Sets are equal if no rule was changed between them.
type Set struct {
	index                  *index
	replaysWithoutAlerting bool
}

// Installed returns the rules as they are now.
func (s *State) Installed() Set { return Set{s.index, s.replaysWithoutAlerting()} }

// Request sets rules in a shard, by their documents. An empty document removes a rule.
func Request(texts map[string]string) []byte {
	level := byte(feature.Analytics)
	for _, text := range texts {
		var spec Spec
		switch {
		case json.Unmarshal([]byte(text), &spec) != nil:
		case len(spec.Predates) > 0:
			level = feature.Version14
		case spec.NoData != 0:
			level = max(level, feature.Version12)
		case spec.Origin != "":
			level = max(level, feature.Version11)
		case spec.Version != 0 || spec.Condition == "":
			level = max(level, feature.Alerting)
		case spec.Within != 0:
			level = max(level, feature.Prediction)
		}
	}
	b := device.Request(Kind, level)
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		if b = wire.AppendString(wire.AppendString(b, name), texts[name]); len(b) > requestBytesMax {
			break
		}
	}
	return b
}

// Next returns the request that brings the set closer to the rules among texts, or nil if it has them.
func (set Set) Next(texts map[string]string) []byte {
	if changes := set.changes(texts); len(changes) > 0 {
		return Request(changes)
	}
	return nil
}

// Valid returns the documents that a shard installs.
func Valid(texts map[string]string) map[string]string {
	valid := maps.Clone(texts)
	maps.DeleteFunc(valid, func(name, text string) bool {
		_, err := ParseAny(name, text)
		return err != nil
	})
	return valid
}

// changes returns the argument of Request that turns the set into the rules among texts.
func (set Set) changes(texts map[string]string) map[string]string {
	have, changes := set.index.texts, map[string]string{}
	for name, text := range texts {
		if have[name] == text {
			continue
		}
		// The status reports invalid rules.
		if r, err := ParseAny(name, text); err == nil && (!set.replaysWithoutAlerting || !r.Health && r.Version == 0) {
			changes[name] = text
		}
	}
	for name, text := range have {
		if texts[name] == "" && changes[origin.Find(texts, origin.ID(name, text))] != "" {
			continue // it is renamed, possibly by a later request
		}
		if texts[name] == "" || set.replaysWithoutAlerting && !OnReadings(texts[name]) {
			changes[name] = ""
		}
	}
	return changes
}
