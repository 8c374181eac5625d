package detection

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/catchup"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// Documents keeps the settings of the cluster, see package cluster/settings.
type Documents interface {
	// Texts has the documents of a kind by name.
	Texts(ctx context.Context, kind string) map[string]string
	// Change replaces a document by what edit makes of it, or says why not. edit may be called again.
	Change(ctx context.Context, kind, name string, edit func(old string) (string, error)) error
}

// Shard is what a shard has.
type Shard struct {
	Has *Settings // nil while nobody can tell
	Err error     // why nobody can tell, or why the shard does not follow
	// Soon says that it can be expected to follow, or to have a leader, in a moment.
	Soon bool
}

// Control reads and changes the settings of the detectors.
type Control struct {
	Documents Documents
	// Shards asks the leaders of all shards; they are in the order of their numbers.
	Shards func(context.Context) ([]Shard, error)
}

// SetAlarms sets how many false alarms a device may raise in 30 days, on all its sensors.
func (c *Control) SetAlarms(ctx context.Context, perMonth float64) error {
	if err := validAlarms(perMonth); err != nil {
		return err
	}
	return c.change(ctx, func(s *Settings) { s.AlarmsPerDeviceMonth = perMonth })
}

// SetEndAfter sets Settings.EndAfter.
func (c *Control) SetEndAfter(ctx context.Context, after time.Duration) error {
	return c.change(ctx, func(s *Settings) { s.EndAfter = after })
}

// SetRange says what a sensor can measure.
func (c *Control) SetRange(ctx context.Context, sensor string, r Range) error {
	return c.change(ctx, func(s *Settings) { s.Ranges[sensor] = r })
}

// ClearRange makes it unknown again.
func (c *Control) ClearRange(ctx context.Context, sensor string) error {
	return c.change(ctx, func(s *Settings) { delete(s.Ranges, sensor) })
}

// change edits the document. The first one begins with what the shards have from an earlier release.
func (c *Control) change(ctx context.Context, edit func(*Settings)) error {
	return c.Documents.Change(ctx, Kind, Document, func(old string) (string, error) {
		s, err := Parse(old)
		if old == "" {
			s, err = c.inherited(ctx)
		}
		if err != nil {
			return "", err
		}
		edit(s)
		if err := s.validate(); err != nil {
			return "", err
		}
		return s.Text()
	})
}

func (c *Control) inherited(ctx context.Context) (*Settings, error) {
	shards, err := c.Shards(ctx)
	if err != nil {
		return nil, err
	}
	for _, s := range shards {
		if s.Has == nil {
			return nil, fmt.Errorf("nothing has been changed: the per-shard settings of an earlier release must be migrated first: %w", s.Err)
		}
	}
	return Merge(shards), nil
}

// inheritEvery is how often Inherit tries.
const inheritEvery = time.Second

// Inherit takes over what the shards have from an earlier release, once, and returns when the cluster has a
// document. It runs on every node; the one that is responsible does it.
func (c *Control) Inherit(ctx context.Context, logger *slog.Logger, responsible func() bool) {
	for c.Documents.Texts(ctx, Kind)[Document] == "" {
		if responsible() {
			if err := c.change(ctx, func(*Settings) {}); err != nil {
				logger.Debug("detector settings not migrated from the shards yet", "err", err)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(inheritEvery):
		}
	}
}

// Behind is a shard that does not follow yet, and why.
type Behind struct {
	Shard telemetry.ShardID
	Err   error
}

// followMax is how long Read waits for shards that will follow soon: on a busy machine, several times what they need.
const followMax = 5 * time.Second

// Read returns the settings of the cluster, and which shards do not follow.
func (c *Control) Read(ctx context.Context) (*Settings, []Behind, error) {
	text := c.Documents.Texts(ctx, Kind)[Document]
	want, err := Parse(text)
	if err != nil {
		return nil, nil, err
	}
	if text == "" { // nothing is taken over yet
		return c.merged(ctx)
	}
	behind, err := catchup.Await(ctx, followMax, func(context.Context) catchup.Progress[Behind] {
		shards, err := c.Shards(ctx) // the timeout must not turn into an error
		behind, soon := want.behind(shards)
		return catchup.Progress[Behind]{Behind: behind, Err: err, Final: err != nil || !soon}
	})
	if err != nil {
		return nil, nil, err
	}
	return want, behind, nil
}

func (c *Control) merged(ctx context.Context) (*Settings, []Behind, error) {
	shards, err := c.Shards(ctx)
	if err != nil {
		return nil, nil, err
	}
	merged := Merge(shards)
	if merged == nil {
		return nil, nil, fmt.Errorf("no shard has a reachable leader: %w", store.ErrUnavailable)
	}
	return merged, nil, nil
}

// behind lists the shards that have other settings; soon says that one of them will follow in a moment.
func (s *Settings) behind(shards []Shard) (out []Behind, soon bool) {
	for id, sh := range shards {
		if sh.Has != nil && sh.Has.Equal(s) {
			continue
		}
		soon = soon || sh.Soon
		if sh.Err == nil {
			sh.Err = fmt.Errorf("the leader of shard %d has not applied the settings yet", id)
		}
		out = append(out, Behind{telemetry.ShardID(id), sh.Err})
	}
	return out, soon
}
