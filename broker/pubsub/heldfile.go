package pubsub

import (
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/telemetry"
)

// Peers report the holdings of a node that crashes, unless they crash with it. Config.HeldFile lets the node's next process do so.

// reportHeldBefore precedes the first call of recordHeld.
func (h *Hub) reportHeldBefore() {
	if h.cfg.HeldFile == "" {
		return
	}
	text, err := os.ReadFile(h.cfg.HeldFile)
	if err == nil {
		err = json.Unmarshal(text, &h.held.recorded)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		h.log.Warn("persistent sessions may lack telemetry from before the restart", "err", err)
	}
	for _, id := range h.held.recorded {
		h.reportLoss(id, h.cfg.Self)
	}
}

// recordHeld writes the holdings before any message is acknowledged on their account. A loss stays in the file until its shard has
// named the sessions.
func (h *Hub) recordHeld() {
	if h.cfg.HeldFile == "" {
		return
	}
	shards := h.holdings()
	h.losses.mu.Lock()
	shards = slices.AppendSeq(shards, maps.Keys(h.losses.asking))
	h.losses.mu.Unlock()
	slices.Sort(shards)
	if shards = slices.Compact(shards); slices.Equal(shards, h.held.recorded) {
		return
	}
	h.held.recorded = shards
	if err := writeHeld(h.cfg.HeldFile, shards); err != nil {
		h.log.Warn("cannot record the shards for which telemetry waits", "err", err)
	}
}

func writeHeld(path string, shards []telemetry.ShardID) error {
	if len(shards) == 0 {
		return os.Remove(path)
	}
	text, err := json.Marshal(shards)
	if err != nil {
		return err
	}
	return vfs.ReplaceFile(path, text, 0o600)
}
