package fleet

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/features/clients"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/attributes"
	"github.com/sluice-iot/sluice/shard/device/lifecycle"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// Groups counts the devices, and lists the groups by name.
func (b *Service) Groups(ctx context.Context) (list v1.GroupList, err error) {
	if _, err := b.ShardCount(); err != nil {
		return list, err
	}
	parts, err := b.Shards.QueryAll(ctx, machine.Devices, machine.CensusQuery())
	if err != nil {
		return list, err
	}
	groups := map[string]v1.StateCounts{}
	for id, part := range parts {
		var c machine.Census
		if err := json.Unmarshal(part, &c); err != nil {
			return list, fmt.Errorf("decode groups of shard %d: %w", id, err)
		}
		list.All = plusStates(list.All, c.All)
		for name, states := range c.Groups {
			groups[name] = plusStates(groups[name], states)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		list.Groups = append(list.Groups, v1.Group{Name: name, StateCounts: groups[name]})
	}
	return list, nil
}

func plusStates(c v1.StateCounts, states map[string]int) v1.StateCounts {
	c.Made += states[lifecycle.Made.String()]
	c.Active += states[lifecycle.Active.String()]
	c.Suspended += states[lifecycle.Suspended.String()]
	c.Retired += states[lifecycle.Retired.String()]
	return c
}

// changesAtOnce bounds the requests that one call has under way: enough to share the commits of the log.
const changesAtOnce = 128

// tally sums up what becomes of devices, from many goroutines.
type tally struct {
	mu sync.Mutex
	v1.FleetChange
}

func (t *tally) note(id string, outcome lifecycle.Outcome, made bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch outcome {
	case lifecycle.Changed:
		t.Changed++
	case lifecycle.Unchanged:
		t.Unchanged++
	case lifecycle.Unknown:
		t.Unknown = append(t.Unknown, id)
	}
	if made {
		t.Made = append(t.Made, id)
	}
}

func (t *tally) sum() v1.FleetChange {
	slices.Sort(t.Made)
	slices.Sort(t.Unknown)
	return t.FleetChange
}

// Regroup puts devices into a group, making those that are not known, or takes them out. After an error some may be done; a repeat is
// harmless.
func (b *Service) Regroup(ctx context.Context, group string, ids []string, member bool) (v1.FleetChange, error) {
	return b.ChangeMembers(ctx, group, ids, member, false)
}

// ChangeMembers skips the deleted devices that must be registered again, unless readmit is set.
func (b *Service) ChangeMembers(ctx context.Context, group string, ids []string, member, readmit bool) (v1.FleetChange, error) {
	shards, err := b.ShardCount()
	if err != nil {
		return v1.FleetChange{}, err
	}
	found, err := b.Shards.Devices(ctx, machine.DeviceQuery{IDs: ids, Registered: true, WithDeleted: !readmit})
	if err != nil {
		return v1.FleetChange{}, err
	}
	known := make(map[string][]telemetry.Attribute, len(found))
	barred := map[string]bool{}
	for _, d := range found {
		if d.Deleted {
			barred[d.ID] = d.Barred
		} else {
			known[d.ID] = d.Attributes
		}
	}
	var t tally
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(changesAtOnce)
	for _, id := range ids {
		has, ok := known[id]
		if !ok && !member || barred[id] {
			t.note(id, lifecycle.Unknown, false)
			continue
		}
		g.Go(func() error {
			outcome, err := b.regroup(ctx, telemetry.ShardOf(id, shards), id, has, group, member)
			t.note(id, outcome, !ok && outcome != lifecycle.Unknown)
			return err
		})
	}
	err = g.Wait()
	return t.sum(), err
}

// regroupTries is how often the groups of a device are read again that another operator has changed meanwhile. Each time one gets further.
const regroupTries = 2 * attributes.GroupsMax

func (b *Service) regroup(ctx context.Context, home telemetry.ShardID, id string, has []telemetry.Attribute, group string, member bool) (lifecycle.Outcome, error) {
	outcome := lifecycle.Unchanged
	for range regroupTries {
		put, err := attributes.Regroup(id, AttributeMap(has)[telemetry.FleetGroup], group, member, clock.Micros(time.Now()))
		if put == nil || err != nil {
			return outcome, err
		}
		outcome = lifecycle.Changed // also if its response was lost, and the repeat finds it done
		response, err := b.Shards.Call(ctx, home, put.Request())
		if err != nil {
			return outcome, err
		}
		if res, err := attributes.ReadResult(response); err != nil || res.Status != attributes.Mismatch {
			return outcome, err
		}
		now, err := b.Shards.Attributes(ctx, id)
		if errors.Is(err, device.ErrNotFound) { // it was deleted meanwhile
			return lifecycle.Unknown, nil
		}
		if err != nil {
			return outcome, err
		}
		has = now.Attributes
	}
	return outcome, fmt.Errorf("too many concurrent changes to the groups of device %s: %w", id, store.ErrUnavailable)
}

// SetState does the same with their state.
func (b *Service) SetState(ctx context.Context, req v1.StatesRequest) (v1.FleetChange, error) {
	stage, err := lifecycle.ParseStage(req.State)
	if err == nil {
		err = (&lifecycle.Change{To: stage, Reason: req.Reason}).Check()
	}
	if err != nil {
		return v1.FleetChange{}, err
	}
	shards, err := b.ShardCount()
	if err != nil {
		return v1.FleetChange{}, err
	}
	homes := map[telemetry.ShardID][]string{}
	for _, id := range req.Devices {
		home := telemetry.ShardOf(id, shards)
		homes[home] = append(homes[home], id)
	}
	var t tally
	var g errgroup.Group // a shard that fails does not keep the connections of the others' devices from being ended
	g.SetLimit(changesAtOnce)
	for home, ids := range homes {
		for part := range slices.Chunk(ids, lifecycle.DevicesMax) {
			g.Go(func() error {
				return b.setState(ctx, home, &lifecycle.Change{To: stage, Reason: req.Reason, Devices: part}, &t)
			})
		}
	}
	err = g.Wait()
	return t.sum(), err
}

func (b *Service) setState(ctx context.Context, home telemetry.ShardID, c *lifecycle.Change, t *tally) error {
	response, err := b.Shards.Once(ctx, home, device.ID{}, c.Request())
	if err != nil {
		return err
	}
	results, err := lifecycle.ReadResults(response)
	if err != nil || len(results) != len(c.Devices) {
		return errors.Join(fmt.Errorf("shard %d returned results for %d of %d devices", home, len(results), len(c.Devices)), err)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), coordinator.ConnectionsTimeout)
	defer cancel()
	var ending sync.WaitGroup
	for i, res := range results {
		t.note(c.Devices[i], res.Outcome, false)
		if res.Node != "" { // a node that does not answer gives its connections up
			ending.Go(func() {
				_, _ = clients.DisconnectMethod.Ask(ctx, b.Nodes, res.Node, session.Ref{Client: c.Devices[i], Epoch: res.Epoch})
			})
		}
	}
	ending.Wait()
	return nil
}
