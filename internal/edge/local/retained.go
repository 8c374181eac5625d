package local

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/sluice-iot/sluice/internal/edge"
)

// retainedFile is a JSON array of edge.Packet. It exists only between an orderly stop and the next start, which costs no
// flash writes in operation, and never restores an outdated value after a crash.
const retainedFile = "retained.json"

// saveRetained omits messages with an expiry, because the clock may not measure the downtime.
func (b *broker) saveRetained(dir string) error {
	var saved []edge.Packet
	b.mu.Lock()
	for _, m := range b.retained {
		if m.ExpirySeconds == 0 {
			saved = append(saved, m.Packet)
		}
	}
	b.mu.Unlock()
	if saved == nil {
		return nil
	}
	data, err := json.Marshal(saved)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, retainedFile), data, 0o600)
}

func (b *broker) loadRetained(dir string) error {
	path := filepath.Join(dir, retainedFile)
	data, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	var saved []edge.Packet
	if err := cmp.Or(err, os.Remove(path), json.Unmarshal(data, &saved)); err != nil {
		return fmt.Errorf("load %s: %w", path, err)
	}
	for _, packet := range saved {
		_ = b.distribute(&message{Packet: packet, qos: 1}) // they fitted before
	}
	return nil
}
