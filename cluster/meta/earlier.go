package meta

import (
	"maps"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/meaning"
)

// This file has the behaviour of levels below feature.Minimum, which the replay of an old log needs.

// predatesReplicas reports whether the number of replicas cannot be set yet.
func (s *State) predatesReplicas() bool { return s.Feature < feature.Replicas }

// hasImpliedReplicas reports whether Init has stored the number of nodes, because there were fewer than three and no number was given.
func (s *State) hasImpliedReplicas() bool {
	return s.predatesReplicas() && s.Replicas < ReplicasDefault && s.Replicas == len(s.Founders)
}

// convertEarlier completes a cloned state whose level has risen.
func (s *State) convertEarlier(previous *State) {
	s.Replicas = previous.ReplicasWanted()
	s.inheritMeanings(previous.Feature)
}

// Meanings returns the earlier meanings by which the shards apply their logs. There are none after the upgrade to
// feature.Version14 has converted them.
func (s *State) Meanings() meaning.Set {
	stored, _ := meaning.Parse(s.Settings[meaning.Kind].Texts[meaning.Kind]) // validated before it was proposed
	return stored
}

// inheritMeanings stores the meanings of the previous level in a cloned state. The limits on documents do not apply, because
// they must not change the result of an upgrade.
func (s *State) inheritMeanings(previous uint32) {
	text := meaning.Inherited(previous, s.Feature).Text()
	if text == "" {
		return
	}
	settings := maps.Collect(maps.All(s.Settings))
	settings[meaning.Kind] = Documents{Version: 1, Texts: map[string]string{meaning.Kind: text}}
	s.Settings = settings
}
