package clock

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/vfs"
)

// ErrUnknown is returned while the node has reason to distrust its machine's clock and no majority has confirmed a time.
var ErrUnknown = errors.New("this node cannot check expiry: its system clock is wrong, and no majority of the nodes has confirmed the time since it started")

// confirmTimeout is how long after its start a node waits for a majority to confirm the time, before it
// relies on a plausible clock of its own.
const confirmTimeout = 5 * time.Second

// unconfirmed is a node's knowledge of the time from its start until a majority first agrees.
type unconfirmed struct {
	floor    anchor // the start, and the last agreed time before it
	wasWrong bool   // the machine's clock was wrong at that time
}

// Now is the time by which credentials are issued and expire: the time that the cluster agrees on. Between
// a start and the first agreement it is never earlier than the last agreed time. It has no monotonic part.
// Code that grants access calls Agreed instead.
func (c *Clock) Now() time.Time {
	t := time.Now()
	now := c.Wall(t)
	if u := c.self().unconfirmed.Load(); u != nil {
		if floor := time.UnixMicro(u.floor.timeAt(t)); floor.After(now) {
			return floor
		}
	}
	return now
}

// Agreed is Now for a decision that grants access. In the first seconds after a start it waits for
// the other nodes' clocks. The error is ErrUnknown, for which the caller answers "unavailable".
func (c *Clock) Agreed(ctx context.Context) (time.Time, error) {
	for {
		u, t := c.self().unconfirmed.Load(), time.Now()
		switch {
		case u == nil:
			return c.Now(), nil
		case t.Sub(u.floor.at) < confirmTimeout:
		case u.wasWrong || c.Machine(t) < max(unset, u.floor.timeAt(t)-Bound.Microseconds()):
			return time.Time{}, ErrUnknown
		default:
			return c.Now(), nil
		}
		select {
		case <-ctx.Done():
			return time.Time{}, ErrUnknown
		case <-time.After(startLook):
		}
	}
}

// Now is Clock.Now of the process.
func Now() time.Time { return (*Clock)(nil).Now() }

// Agreed is Clock.Agreed of the process.
func Agreed(ctx context.Context) (time.Time, error) { return (*Clock)(nil).Agreed(ctx) }

// File is the name of the checkpoint in a node's data directory.
const File = "clock.json"

// checkpointEvery bounds how far the floor lags after a crash.
const checkpointEvery = time.Minute

// checkpoint is the last agreed time, and whether the machine's clock differed from it.
type checkpoint struct {
	Time  int64 `json:"time"` // microseconds since 1970
	Wrong bool  `json:"wrong"`
}

// readCheckpoint returns the zero checkpoint if there is no usable file, as before the first start.
func readCheckpoint(path string) (cp checkpoint) {
	if text, err := os.ReadFile(path); err != nil || json.Unmarshal(text, &cp) != nil {
		return checkpoint{}
	}
	return cp
}

// write does not sync: an older checkpoint is still a lower bound.
func (cp checkpoint) write(path string) error {
	text, err := json.Marshal(cp)
	if err == nil {
		err = vfs.ReplaceFileUnsynced(path, text, 0o600)
	}
	if err != nil {
		return fmt.Errorf("save the agreed time: %w", err)
	}
	return nil
}
