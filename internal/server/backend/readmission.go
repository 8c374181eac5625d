package backend

import (
	"context"
	"fmt"
	"maps"
	"slices"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/shard/machine"
)

// deletedDevices returns those of ids that were deleted and have not returned.
func (b *Backend) deletedDevices(ctx context.Context, ids []string) (deleted []machine.Device, _ error) {
	for batch := range slices.Chunk(ids, v1.DevicesMax) {
		found, err := b.Shards.Devices(ctx, machine.DeviceQuery{IDs: batch, Tell: machine.TellAttributes, WithDeleted: true})
		if err != nil {
			return nil, fmt.Errorf("look for deleted devices: %w", err)
		}
		deleted = append(deleted, slices.DeleteFunc(found, func(d machine.Device) bool { return !d.Deleted })...)
	}
	return deleted, nil
}

// checkNotBarred fails for a deleted device that must be registered again. Creating it would admit its telemetry.
func (b *Backend) checkNotBarred(ctx context.Context, id string) error {
	deleted, err := b.deletedDevices(ctx, []string{id})
	if len(deleted) > 0 && deleted[0].Barred {
		return fmt.Errorf("device %q was deleted: register it again with sluice device register: %w", id, v1.ErrConflict)
	}
	return err
}

// omitDeleted removes the deleted devices from the sorted members of a group, unless the request is confirmed. They cause no
// error, because a scheduled apply must continue after a deletion.
func (g *groupEditor) omitDeleted(ctx context.Context, group string, members []string) ([]string, error) {
	if g.offline() {
		return members, nil
	}
	unknown := slices.DeleteFunc(slices.Clone(members), func(id string) bool {
		_, known := g.groupsOf[id]
		return known
	})
	deleted, err := g.deletedDevices(ctx, unknown)
	if err != nil {
		return nil, err
	}
	var ids []string
	for i := range deleted {
		ids = append(ids, deleted[i].ID)
	}
	slices.Sort(ids)
	g.deleted[group] = ids
	if g.request.Confirm {
		return members, nil
	}
	return without(members, ids), nil
}

// reviewDeletedMembers names the deleted devices that groups list.
func (r *reviewer) reviewDeletedMembers() {
	format := "deleted devices are skipped: %d, such as %s; remove them from the file, or readmit them with a registration or --confirm"
	if r.groups.request.Confirm {
		format = "deleted devices are readmitted: %d, such as %s"
	}
	for _, name := range slices.Sorted(maps.Keys(r.groups.deleted)) {
		if ids := r.groups.deleted[name]; len(ids) > 0 {
			r.add(v1.SettingID{Kind: "group", Name: name}, v1.EffectNote, len(ids), false, format, len(ids), ids[0])
		}
	}
}
