package rules

import (
	"github.com/sluice-iot/sluice/internal/lib/feature"
)

// This file has the conditions for the behaviour which only levels below feature.Minimum reach.

// below is false without Deps.Level, as in the edge agent.
func (s *State) below(level uint32) bool { return s.deps.Level != nil && s.deps.Level() < level }

// replaysWithoutAlerting reports whether the shard has only rules of version 0, without histories, overrides or tags.
func (s *State) replaysWithoutAlerting() bool { return s.below(feature.Alerting) }

func (s *State) replaysWithoutStaleInputs() bool { return s.below(feature.Version11) }

func (s *State) replaysWithoutSettling() bool { return s.below(feature.Version11) }

func (s *State) replaysWithoutUnseenDevices() bool { return s.below(feature.Version11) }

func (s *State) replaysWithoutEndReasons() bool { return s.below(feature.Version11) }

func (s *State) replaysWithoutIntroductions() bool { return s.below(feature.Version11) }

func (s *State) replaysWithoutLiteralChecks() bool { return s.below(feature.Version12) }

func (s *State) replaysWithoutSeriesTracks() bool { return s.below(feature.Version11) }

func (s *State) replaysWithoutExpectedSensors() bool { return s.below(feature.Version13) }

func (s *State) replaysWithoutPlannedSeries() bool { return s.below(feature.Version11) }
