package backup

import (
	"context"
	"fmt"
	"strings"

	"github.com/sluice-iot/sluice/telemetry"
)

// checkedState is the state of a shard at the end of a backup, from one of its snapshots. Rows that were flushed after that
// snapshot are pending again unless stored, which is nil for the embedded store, has them. The caller closes the result.
//
// The state is compared with the leader's digest, with the state from the latest snapshot, and, if rows are pending again, with the
// state that has them flushed.
func (r *Repository) checkedState(ctx context.Context, m *Manifest, logs *spool, id telemetry.ShardID, base *Base, stored *telemetry.Watermarks) (*replay, error) {
	var want *outcome
	if latest := m.Shards[id].latest(); base != latest {
		state, err := r.replay(ctx, m, logs, id, latest, nil)
		if err != nil {
			return nil, err
		}
		want = &state.outcome
		state.Close()
	}
	state, err := r.replay(ctx, m, logs, id, base, nil)
	if err != nil {
		return nil, err
	}
	if want != nil {
		if state.compared = state.compared || want.compared; state.digest != want.digest {
			state.Close()
			return nil, fmt.Errorf("replaying its log from the snapshot at entry %d does not reproduce the snapshot at %d: the states differ in %s",
				base.Index, m.Shards[id].latest().Index, strings.Join(state.sums.Differing(want.sums), ", "))
		}
	}
	if stored == nil || covers(*stored, state.Progress().Watermarks) {
		return state, nil
	}
	flushed := state.outcome
	state.Close()
	return r.replay(ctx, m, logs, id, base, &flushed)
}

// prepare turns the state at the end of a backup into the one that a new cluster begins with. stored is as for checkedState.
func (p *replay) prepare(m *Manifest, stored *telemetry.Watermarks) error {
	if err := p.EndResize(m.Cluster.Shards, m.Cluster.Earlier); err != nil {
		return fmt.Errorf("finish the interrupted resize: %w", err)
	}
	// Devices that came with a resize were flushed by their earlier shards, which no longer have them.
	if stored != nil && (p.unflushed || stored.Low() < p.SwitchedAt()) {
		p.MarkUnflushed()
	}
	return p.CheckPlacement(m.Cluster.Shards)
}
