package limits

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/cluster/settings"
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

// Node is what a Keeper needs of its node.
type Node struct {
	ID        telemetry.NodeID
	Group     settings.Group
	Documents *settings.Settings
	Access    *AccessKeeper
	Alive     func(peer string) bool
	// Changed is called after the result of Keeper.Current has changed.
	Changed func()
}

// Run works until ctx ends.
func (k *Keeper) Run(ctx context.Context, logger *slog.Logger, node Node) {
	for {
		next := node.Group.Watch()
		var retry <-chan time.Time
		d, err := k.update(ctx, node)
		if err == nil {
			if old := k.inForce.Swap(d.InForce); d.InForce != nil && (old == nil || *old != *d.InForce) {
				node.Changed()
			}
			err = node.Access.use(d.Access)
		}
		if err != nil {
			logger.Debug("cannot declare the configuration of this node, retrying", "err", err)
		}
		if err != nil || d.Access != nil && !d.Access.Equal(node.Access.own) { // the node that disagrees may stop
			retry = time.After(retryInterval)
		}
		select {
		case <-ctx.Done():
			return
		case <-next:
		case <-retry:
		}
	}
}

func (k *Keeper) update(ctx context.Context, node Node) (next document, _ error) {
	ctx, cancel := context.WithTimeout(ctx, updateTimeout)
	defer cancel()
	if !k.synced {
		if err := node.Group.Sync(ctx); err != nil {
			return next, err
		}
		k.synced = true
	}
	edit := func(old string) (string, error) {
		var ids []telemetry.NodeID
		var members []Member
		for id, member := range node.Group.State().Nodes {
			ids = append(ids, id)
			members = append(members, Member{ID: id, Alive: node.Alive(member.Peer())})
		}
		if !slices.Contains(ids, node.ID) {
			return "", errors.New("this node is no member")
		}
		d, err := parse(old)
		if err != nil {
			return "", err
		}
		next = d.declare(node.ID, k.own, ids)
		next.declareAccess(node.ID, node.Access.own, members)
		text, err := json.Marshal(next)
		return string(text), err
	}
	stored := node.Group.State().Settings[Name].Texts[Name]
	if d, err := parse(stored); err == nil && d.Access != nil {
		_ = node.Access.use(d.Access) // without waiting for a commit; Run reports a failure
	}
	text, err := edit(stored)
	if err == nil && text != stored {
		err = node.Documents.Change(ctx, Name, Name, edit)
	}
	return next, err
}
