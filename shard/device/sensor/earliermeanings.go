package sensor

import "github.com/sluice-iot/sluice/internal/lib/meaning"

// This file has the meanings that a shard inherits from levels below feature.Minimum. See package meaning.

type earlierMeanings = meaning.Set

func (s *State) replaysWithoutNull() bool { return s.Meanings != nil && s.Meanings.IgnoreNull }
