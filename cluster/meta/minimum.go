package meta

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/feature"
)

// ErrOldRelease is returned by RaiseToMinimum while a member runs a release that cannot reach feature.Minimum.
var ErrOldRelease = errors.New("this release cannot share a cluster with a release before 1.3")

// raisePause is the time between two attempts of RaiseToMinimum.
const raisePause = 200 * time.Millisecond

// RaiseToMinimum returns when the state of this node has at least feature.Minimum, and raises a lower cluster to that level.
// A quorum suffices, so an absent node delays nothing. That node is refused if it returns with an older release.
func (m *Meta) RaiseToMinimum(ctx context.Context) error {
	for m.State().Feature < feature.Minimum {
		if err := m.Sync(ctx); err != nil {
			return fmt.Errorf("read the feature level: %w", err)
		}
		s := m.State()
		if s.Feature >= feature.Minimum {
			break
		}
		levels := m.Levels(ctx, peersOf(s))
		if old := belowMinimum(s, levels); len(old) > 0 {
			return fmt.Errorf("%w, which runs on %s: upgrade all nodes to 1.3 first, or stop them all before you start this release",
				ErrOldRelease, strings.Join(old, ", "))
		}
		if !m.quorumResponded(levels) {
			time.Sleep(raisePause)
			continue
		}
		m.logger.Info("raising the feature level", "from", s.Feature, "to", feature.Minimum)
		if err := m.Propose(ctx, SetFeature{Level: feature.Minimum}); err != nil {
			return fmt.Errorf("raise the feature level to %d: %w", feature.Minimum, err)
		}
	}
	return nil
}

// belowMinimum lists the nodes that have responded with a level below feature.Minimum.
func belowMinimum(s *State, levels map[string]uint32) (nodes []string) {
	for _, id := range slices.Sorted(maps.Keys(s.Nodes)) {
		if level, responded := levels[s.Nodes[id].Peer()]; responded && level < feature.Minimum {
			nodes = append(nodes, string(id))
		}
	}
	return nodes
}

// quorumResponded reports whether levels has the leader and a majority of the voters. Otherwise nodes of an older release that
// were slow to respond could commit the new level, which ends them.
func (m *Meta) quorumResponded(levels map[string]uint32) bool {
	voters := m.Voters()
	responded := 0
	for _, peer := range voters {
		if _, ok := levels[peer]; ok {
			responded++
		}
	}
	_, leader := levels[m.Leader()]
	return leader && 2*responded > len(voters)
}

// tooEarly reports whether a command has to wait for feature.Minimum. Changes of membership never wait, because the raise may
// depend on them.
func (s *State) tooEarly(c Command) bool {
	switch c.(type) {
	case BeginResize, StepResize, CancelResize, SetReplicas, SetStore, Guarded, SetDocument:
		return s.Initialized() && s.Feature < feature.Minimum
	}
	return false
}
