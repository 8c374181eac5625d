package shard

import (
	"context"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/machine"
)

// useFeatures tells the replicas from where in the log on they may rely on a new feature level.
func (s *Shard) useFeatures(ctx context.Context) {
	for _, entry := range s.featureEntries() {
		if _, err := s.Call(ctx, entry); err != nil {
			s.logger.Debug("cannot raise feature level", "err", err)
			return
		}
	}
}

// featureEntries returns the entries that bring the shard to the level of the cluster.
func (s *Shard) featureEntries() (entries [][]byte) {
	if s.feature == nil {
		return nil
	}
	for _, step := range levelSteps(s.feature()) {
		if level := s.machine.FeatureDue(step); level > 0 {
			entries = append(entries, machine.FeatureEntry(level))
		}
	}
	return entries
}

// awaitMinimum commits the feature entries of a shard that is new, or has the log of an old release. It precedes every other
// proposal, so that no new entry is applied below feature.Minimum. Only the goroutine that proposes calls it.
func (s *Shard) awaitMinimum(p *proposal) error {
	if s.atMinimum || machine.Kind(p.data) == machine.EntryFeature {
		return nil
	}
	if s.machine.FeatureDue(feature.Minimum) == 0 {
		s.atMinimum = true
		return nil
	}
	for _, entry := range s.featureEntries() {
		if err := s.raft.Apply(entry, 0).Error(); err != nil {
			return err
		}
	}
	return nil
}
