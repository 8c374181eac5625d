package retention

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// Paused is the name of a document of Kind. While it exists, no rule is applied. Its text names the event that has paused them.
const Paused = "paused"

// The texts of Paused.
const (
	AfterRestore  = "restore"
	AfterRecovery = "recovery"
	AfterRollback = "rollback"
)

// PauseNotice tells the operator why the rules are paused, and how to resume them.
func PauseNotice(event string) string {
	return fmt.Sprintf("retention rules are paused, because the %s may have undone changes to rules and groups: "+
		"repeat those changes, then run `sluice retention resume`", event)
}

// Holds returns the reasons why expired readings are kept. Nodes with the same reason return the same text.
func (w *Worker) Holds() (out []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.paused != "" && len(w.rules) > 0 {
		out = append(out, PauseNotice(w.paused))
	}
	for _, name := range w.awaited {
		out = append(out, fmt.Sprintf("retention rules are waiting for feed consumer %s, which has not read some expired readings: "+
			"resume or delete it (see `sluice feed consumers`)", name))
	}
	return out
}

// findAwaited records the consumers for which the files keep expired readings.
func (w *Worker) findAwaited(ctx context.Context, deps *Deps, e *store.Expiry) error {
	awaited := map[string]bool{}
	for id := range deps.Stored() {
		for name, committed := range deps.Consumers(id) {
			if awaited[name] {
				continue
			}
			if expired, err := deps.Files.HasExpired(ctx, id, e, committed); err != nil {
				return err
			} else if expired {
				awaited[name] = true
			}
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if ctx.Err() == nil { // otherwise the rules have changed
		w.awaited = slices.Sorted(maps.Keys(awaited))
	}
	return nil
}

// checkHistories fails unless every shard has a leader whose log agrees with the database, or whose loss an operator has
// accepted. After a rollback of all disks, the database has readings whose rules and groups the cluster has forgotten.
func checkHistories(ctx context.Context, deps *Deps) error {
	nodes, err := deps.Cluster.Status(ctx, false)
	if err != nil {
		return fmt.Errorf("query the status of shards: %w", err)
	}
	compared := map[telemetry.ShardID]bool{}
	for _, replicas := range nodes {
		for i := range replicas {
			if r := &replicas[i]; r.Lost != "" {
				return fmt.Errorf("shard %d has lost data, possibly including changes to rules and groups: see its alarm", r.Shard)
			} else if r.Ready && !r.Unclaimed {
				compared[r.Shard] = true
			}
		}
	}
	for id := range telemetry.ShardID(deps.Shards()) {
		if !compared[id] {
			return fmt.Errorf("shard %d has no leader that has compared its log with the database", id)
		}
	}
	return nil
}
