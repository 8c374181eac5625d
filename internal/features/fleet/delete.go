package fleet

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/features/clients"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// DeleteDevice takes a device out, with its credentials and its session. Its readings stay, unless data is set: then everything that
// it has sent is in no answer any more, and leaves the stores. ErrNotFound when nothing is known of it; with data it need not be.
func (b *Service) DeleteDevice(ctx context.Context, id string, data bool) error {
	st := b.Meta.State()
	n := st.Shards
	if n == 0 {
		return fmt.Errorf("the cluster is not initialised: %w", store.ErrUnavailable)
	}
	if data { // its earlier shards first: after an error the device is still there, to be deleted again
		for _, earlier := range machine.EarlierShards(id, n, st.Earlier) {
			if _, err := b.Shards.Call(ctx, earlier, machine.Erase(id)); err != nil {
				return err
			}
		}
	}
	response, err := b.Shards.Once(ctx, telemetry.ShardOf(id, n), device.ID{}, machine.Delete([]string{id}, data))
	if err == nil && b.Deleted != nil {
		err = b.Deleted(ctx, id)
	}
	if err != nil {
		return err
	}
	was, err := machine.ReadDeleted(response)
	switch {
	case err != nil:
		return err
	case len(was) != 1, !data && !was[0].Known:
		return fmt.Errorf("device %q: %w", id, device.ErrNotFound)
	case was[0].Node != "":
		// A node that does not answer gives its connections up.
		_, _ = clients.DisconnectMethod.Ask(ctx, b.Nodes, was[0].Node, session.Ref{Client: id, Epoch: was[0].Epoch})
	}
	if data {
		if err := b.clearRetainedReadings(ctx, id); err != nil {
			return fmt.Errorf("device %s is deleted, but retained messages may remain, so delete it again: %w", id, err)
		}
	}
	return nil
}

// Deletions lists devices that were deleted with their data, in ascending order.
func (b *Service) Deletions(ctx context.Context, q DeletionQuery) ([]v1.Deletion, error) {
	request, err := json.Marshal(machine.DeviceQuery{Deleted: true, After: q.After, Limit: q.Limit})
	if err != nil {
		return nil, err
	}
	st := b.Meta.State()
	if st.Shards == 0 {
		return nil, nil
	}
	var some []telemetry.ShardID
	if q.Device != "" {
		some = append(machine.EarlierShards(q.Device, st.Shards, st.Earlier), telemetry.ShardOf(q.Device, st.Shards))
		if request, err = json.Marshal(machine.DeviceQuery{Deleted: true, IDs: []string{q.Device}}); err != nil {
			return nil, err
		}
	}
	parts, err := b.Shards.QueryAll(ctx, machine.Devices, request, some...)
	if err != nil {
		return nil, err
	}
	views, err := b.Shards.Status(ctx, false)
	if err != nil {
		return nil, err
	}
	inBucket := b.bucketCheck(ctx, views)
	unreached := unreachedCopies(views)
	var out []v1.Deletion
	places := map[string]int{} // a device may have been in several shards
	for id := range telemetry.ShardID(len(st.Table)) {
		var list []telemetry.Deletion
		if parts[id] == nil {
			continue
		}
		if err := json.Unmarshal(parts[id], &list); err != nil {
			return nil, errors.Join(rpc.ErrVersion, err)
		}
		for _, d := range list {
			i, ok := places[d.Device]
			if !ok {
				i = len(out)
				places[d.Device], out = i, append(out, v1.Deletion{Device: d.Device, Left: []string{}})
			}
			out[i].Deleted = max(out[i].Deleted, v1.Time(d.At))
			left := b.left(st, views, id, d.Index)
			if inBucket(id, &d) {
				left = append(left, "bucket")
			}
			out[i].Copies = coordinator.Union(out[i].Copies, logCopies(st, views, id, d.Index), unreached)
			for _, where := range left {
				if !slices.Contains(out[i].Left, where) {
					out[i].Left = append(out[i].Left, where)
				}
			}
		}
	}
	slices.SortFunc(out, func(x, y v1.Deletion) int { return cmp.Compare(x.Device, y.Device) })
	return out[:min(len(out), q.Limit)], nil
}

// left says where rows of a device may still be that an entry of a shard has deleted.
func (b *Service) left(st *meta.State, views map[string][]rpc.ReplicaStatus, id telemetry.ShardID, index uint64) []string {
	left, led := []string{}, false
	for _, node := range st.Table[id].Replicas {
		view, answers := views[st.Nodes[node].Peer()]
		i := slices.IndexFunc(view, func(r rpc.ReplicaStatus) bool { return r.Shard == id })
		switch {
		case i >= 0 && b.Database != nil && view[i].Role != v1.RoleLeader:
			continue
		case i >= 0 && view[i].Followed >= index:
			led = true
			continue
		case b.Database != nil && i < 0:
			continue
		}
		where, why := "files on "+string(node), ""
		if b.Database != nil {
			where, led = "database", true
		}
		switch {
		case !answers:
			why = "node is not responding"
		case i >= 0:
			why = view[i].Kept
		}
		left = append(left, strings.TrimSuffix(where+": "+why, ": "))
	}
	if b.Database != nil && !led {
		left = append(left, fmt.Sprintf("database: shard %d has no leader", id))
	}
	return left
}

// logCopies names the nodes whose log or snapshots may have data that an entry of a shard has deleted.
func logCopies(st *meta.State, views map[string][]rpc.ReplicaStatus, id telemetry.ShardID, index uint64) (copies []string) {
	for _, node := range st.Table[id].Replicas {
		purged := slices.ContainsFunc(views[st.Nodes[node].Peer()], func(r rpc.ReplicaStatus) bool { return r.Shard == id && r.Purged >= index })
		if !purged {
			copies = append(copies, "log and snapshots on "+string(node))
		}
	}
	return copies
}

// unreachedCopies lists the places that no deletion reaches.
func unreachedCopies(views map[string][]rpc.ReplicaStatus) (copies []string) {
	for _, view := range views {
		for i := range view {
			copies = append(copies, view[i].Unreached...)
		}
	}
	return coordinator.Union(copies)
}

// bucketCheck returns a function that reports whether tiered objects may still have rows of a deleted device.
func (b *Service) bucketCheck(ctx context.Context, views map[string][]rpc.ReplicaStatus) func(telemetry.ShardID, *telemetry.Deletion) bool {
	if b.Database != nil {
		pending := b.Database.UnerasedInTier(ctx)
		return func(_ telemetry.ShardID, d *telemetry.Deletion) bool { return pending(d.Device) }
	}
	first := map[telemetry.ShardID]uint64{}
	for _, view := range views {
		for i := range view {
			if r := &view[i]; r.Unerased > 0 {
				first[r.Shard] = min(cmp.Or(first[r.Shard], r.Unerased), r.Unerased)
			}
		}
	}
	return func(id telemetry.ShardID, d *telemetry.Deletion) bool { return first[id] > 0 && d.Index >= first[id] }
}
