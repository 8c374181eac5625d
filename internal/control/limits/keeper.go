package limits

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	updateTimeout = 5 * time.Second
	retryInterval = time.Second
)

// Keeper declares the configuration of a node, and follows the values in force.
type Keeper struct {
	own     Values
	inForce atomic.Pointer[Values]
	synced  bool // owned by Run
}

// NewKeeper returns a keeper that knows no values in force until Run.
func NewKeeper(own Values) *Keeper { return &Keeper{own: own} }

// Current returns the values in force. While those are unknown, it returns the node's own and false: nothing may be deleted by them.
func (k *Keeper) Current() (Values, bool) {
	if values := k.inForce.Load(); values != nil {
		return *values, true
	}
	return k.own, false
}

// Readings is Current for store.retention.
func (k *Keeper) Readings() (time.Duration, bool) {
	values, known := k.Current()
	return values.Readings, known
}

// Run works until ctx ends. It calls changed after the result of Current has changed.
func (k *Keeper) Run(ctx context.Context, logger *slog.Logger, self telemetry.NodeID, group settings.Group, docs *settings.Settings, changed func()) {
	for {
		next := group.Watch()
		var retry <-chan time.Time
		values, err := k.update(ctx, self, group, docs)
		if err != nil {
			logger.Debug("cannot declare the retention of this node, retrying", "err", err)
			retry = time.After(retryInterval)
		} else if old := k.inForce.Swap(values); values != nil && (old == nil || *old != *values) {
			changed()
		}
		select {
		case <-ctx.Done():
			return
		case <-next:
		case <-retry:
		}
	}
}

func (k *Keeper) update(ctx context.Context, self telemetry.NodeID, group settings.Group, docs *settings.Settings) (*Values, error) {
	ctx, cancel := context.WithTimeout(ctx, updateTimeout)
	defer cancel()
	if !k.synced {
		if err := group.Sync(ctx); err != nil {
			return nil, err
		}
		k.synced = true
	}
	if group.State().Feature < feature.Version12 {
		return &k.own, nil
	}
	var next document
	edit := func(old string) (string, error) {
		members := slices.Collect(maps.Keys(group.State().Nodes))
		if !slices.Contains(members, self) {
			return "", errors.New("this node is no member")
		}
		d, err := parse(old)
		if err != nil {
			return "", err
		}
		next = d.declare(self, k.own, members)
		text, err := json.Marshal(next)
		return string(text), err
	}
	stored := group.State().Settings[Name].Texts[Name]
	text, err := edit(stored)
	if err == nil && text != stored {
		err = docs.Change(ctx, Name, Name, edit)
	}
	return next.InForce, err
}
