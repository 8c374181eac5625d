package meta

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/feature"
)

// FeatureLevel is the highest that this program understands.
const FeatureLevel = feature.Latest

// Levels asks peers for the highest feature level that their programs understand. One that does not answer is left out.
func (m *Meta) Levels(ctx context.Context, peers []string) map[string]uint32 {
	levels := map[string]uint32{}
	for peer, st := range m.statuses(ctx, peers) {
		levels[peer] = st.Feature
	}
	return levels
}

func (m *Meta) statuses(ctx context.Context, peers []string) map[string]status {
	var mu sync.Mutex
	var wg sync.WaitGroup
	out := map[string]status{}
	for _, peer := range peers {
		wg.Go(func() {
			st, err := m.status(), error(nil)
			if peer != m.cfg.Peer {
				st, err = m.askStatus(ctx, peer)
			}
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				out[peer] = st
			}
		})
	}
	wg.Wait()
	return out
}

// spreadMax is how long RaiseLevel waits for followers, which hear of a commit within a second.
const spreadMax = 3 * time.Second

// RaiseLevel finishes an upgrade: it brings the cluster to the level of this program, and reports whether it was below.
// ErrUnfinished unless every registered node says that it understands just that level; one that is away may come back
// with the release before, so it counts until it is evicted.
func (m *Meta) RaiseLevel(ctx context.Context) (raised bool, err error) {
	if err := m.Sync(ctx); err != nil {
		return false, err
	}
	s := m.State()
	if s.Feature >= FeatureLevel {
		return false, nil
	}
	if err := unfinished(s, m.Levels(ctx, peersOf(s))); err != nil {
		return false, err
	}
	if err := m.Propose(ctx, SetFeature{Level: FeatureLevel}); err != nil {
		return false, err
	}
	ctx, cancel := context.WithTimeout(ctx, spreadMax)
	defer cancel()
	m.awaitSpread(ctx) // so that what has waited for the level works at once, through any node
	return true, nil
}

// awaitSpread returns when all nodes have the state of now, or ctx has ended.
func (m *Meta) awaitSpread(ctx context.Context) {
	if m.Sync(ctx) != nil {
		return
	}
	s := m.State()
	for behind := peersOf(s); ctx.Err() == nil; time.Sleep(retryPause) {
		heard := m.statuses(ctx, behind)
		if behind = slices.DeleteFunc(behind, func(peer string) bool { return heard[peer].Version >= s.Version }); len(behind) == 0 {
			return
		}
	}
}

// unfinished names the nodes that keep the cluster from this program's level.
func unfinished(s *State, levels map[string]uint32) error {
	var away, older, newer, why []string
	for _, id := range slices.Sorted(maps.Keys(s.Nodes)) {
		switch level, answers := levels[s.Nodes[id].Peer()]; {
		case !answers:
			away = append(away, string(id))
		case level < FeatureLevel:
			older = append(older, string(id))
		case level > FeatureLevel:
			newer = append(newer, string(id))
		}
	}
	tell := func(nodes []string, format string) {
		if len(nodes) > 0 {
			why = append(why, fmt.Sprintf(format, strings.Join(nodes, ", ")))
		}
	}
	tell(older, "an older release is running on %s: upgrade these nodes first (`sluice cluster upgrade nodes`)")
	tell(newer, "a newer release is running on %s than on the node that handled this request: upgrade all nodes to it first (`sluice cluster upgrade nodes`)")
	tell(away, "no response from %s: start these nodes with the new release, or evict them (`sluice nodes evict`)")
	if len(why) == 0 {
		return nil
	}
	return fmt.Errorf("%w: %s", ErrUnfinished, strings.Join(why, "; "))
}
