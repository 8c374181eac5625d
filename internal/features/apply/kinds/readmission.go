package kinds

import (
	"context"
	"maps"
	"slices"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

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
	deleted, err := g.Fleet.DeletedDevices(ctx, unknown)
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
