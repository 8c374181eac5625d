package kinds

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/features/apply"
	"github.com/sluice-iot/sluice/internal/features/apply/ownership"
	"github.com/sluice-iot/sluice/internal/features/retention"
	"github.com/sluice-iot/sluice/shard/device/attributes"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// regroupReserve is the end of a request's time, which is left for the commit and the response. The next request continues.
const regroupReserve = 15 * time.Second

// groupSpec lists members of a group: the named devices, and those that match Where when it is applied.
type groupSpec struct {
	Where   string   `json:"where,omitempty"`
	Devices []string `json:"devices"`
}

// groupEditor edits groups for one request. Members are stored in the shards, outside the transaction. They are added before
// it commits and removed afterwards, so that no device lacks the group that a policy or retention rule names.
type groupEditor struct {
	*Service
	request *v1.ApplyRequest

	stored, edited map[string]groupSpec
	groupsOf       map[string][]string // by known device, as stored
	joins, leaves  map[string][]string // by device
	matches        map[string][]string // by filter
	reported       map[string]string   // by group, see reviewReported
	digests        map[string]string   // of the specs in the request, by group
	moved          bool                // the request has made progress

	holders map[string][]string           // named owners by group; nil until they are read
	claimed map[ownership.Holder][]string // sorted devices
	unowned map[string][]string           // by group, the listed members that the request does not own
	deleted map[string][]string           // by group, the listed devices that were deleted
}

func newGroupEditor(b *Service, req *v1.ApplyRequest) *groupEditor {
	return &groupEditor{
		Service: b, request: req, stored: map[string]groupSpec{}, groupsOf: map[string][]string{}, matches: map[string][]string{},
		joins: map[string][]string{}, leaves: map[string][]string{}, claimed: map[ownership.Holder][]string{}, unowned: map[string][]string{},
		reported: map[string]string{}, digests: map[string]string{}, deleted: map[string][]string{},
	}
}

// namedGroupsMax keeps the filter for the members of named groups short.
const namedGroupsMax = 16

// namedGroups returns the groups of a request, or nil if all must be read.
func namedGroups(req *v1.ApplyRequest, holders map[string][]string) (names []string) {
	prunes := slices.Contains(req.Prune, "group")
	for name, owners := range holders {
		if prunes && slices.Contains(owners, req.Owner) {
			names = append(names, name)
		}
	}
	ids := slices.Clone(req.Delete)
	for _, s := range req.Settings {
		ids = append(ids, s.SettingID)
		if s.RenamedFrom != "" {
			ids = append(ids, v1.SettingID{Kind: s.Kind, Name: s.RenamedFrom})
		}
	}
	for _, id := range ids {
		if id.Kind == "group" {
			names = append(names, id.Name)
		}
	}
	names = coordinator.Union(names)
	if prunes && req.Owner == "" || len(names) > namedGroupsMax ||
		slices.ContainsFunc(names, func(name string) bool { return telemetry.CheckGroup(name) != nil || strings.ContainsAny(name, `"\`) }) {
		return nil
	}
	return names
}

// find returns the IDs of devices in order, and records their groups.
func (g *groupEditor) find(ctx context.Context, q machine.DeviceQuery) (ids []string, _ error) {
	if g.offline() {
		return nil, nil
	}
	for m, err := range retention.Members(ctx, g.Shards, q) {
		if err != nil {
			return nil, err
		}
		ids = append(ids, m.ID)
		slices.Sort(m.Groups)
		g.groupsOf[m.ID] = slices.Compact(m.Groups)
	}
	return ids, nil
}

func (g *groupEditor) read(ctx context.Context) (map[string]groupSpec, error) {
	if g.edited != nil {
		return g.edited, nil
	}
	holders, err := g.readHolders(ctx)
	if err != nil {
		return nil, err
	}
	where := `group like "*"`
	if names := namedGroups(g.request, holders); len(names) > 0 {
		where = `group in ("` + strings.Join(names, `", "`) + `")`
	}
	ids, err := g.find(ctx, machine.DeviceQuery{Where: where})
	for _, id := range ids {
		for _, name := range g.groupsOf[id] {
			g.stored[name] = groupSpec{Devices: append(g.stored[name].Devices, id)}
		}
	}
	g.edited = maps.Clone(g.stored)
	return g.edited, err
}

// fills reports whether a filter names a group that gets its first members.
func (g *groupEditor) fills(where string) bool {
	for name := range g.edited {
		if g.stored[name].Devices == nil && strings.Contains(where, name) {
			return true
		}
	}
	return false
}

func (g *groupEditor) set(ctx context.Context, name string, spec groupSpec) error {
	if err := telemetry.CheckGroup(name); err != nil {
		return apply.Invalid("name", "%v", err)
	}
	for i, id := range spec.Devices {
		if !telemetry.ValidDeviceID(id) {
			return apply.Invalid(fmt.Sprint("spec.devices.", i), "invalid device ID %.140q: use letters, digits and . _ : @ = ~ -", id)
		}
	}
	matches, err := g.matching(ctx, spec.Where)
	if err != nil {
		return err
	}
	unread := slices.DeleteFunc(slices.Clone(spec.Devices), func(id string) bool { _, read := g.groupsOf[id]; return read })
	for batch := range slices.Chunk(unread, v1.DevicesMax) {
		if _, err := g.find(ctx, machine.DeviceQuery{IDs: batch}); err != nil {
			return err
		}
	}
	g.reported[name] = g.reviewReported(name, spec)
	if err := g.recordSpec(ctx, name, &spec); err != nil {
		return err
	}
	members := slices.Concat(spec.Devices, matches)
	slices.Sort(members)
	members, err = g.omitDeleted(ctx, name, slices.Compact(members))
	if err != nil {
		return err
	}
	return g.assign(ctx, name, members, g.request.TakeOver)
}

// remove takes the members of the request's owner out of a group. A deletion by name takes all.
func (g *groupEditor) remove(ctx context.Context, name string) error {
	if err := g.recordSpec(ctx, name, nil); err != nil {
		return err
	}
	if apply.OnlyDeletes(g.request) {
		return g.assign(ctx, name, nil, g.holders[name])
	}
	return g.assign(ctx, name, nil, nil)
}

func (g *groupEditor) matching(ctx context.Context, where string) ([]string, error) {
	ids, cached := g.matches[where]
	if cached || where == "" {
		return ids, nil
	}
	if _, err := filter.ParseSelector(where); err != nil {
		return nil, apply.Invalid("spec.where", "where: %v", err)
	}
	ids, err := g.find(ctx, machine.DeviceQuery{Where: where})
	g.matches[where] = ids
	return ids, err
}

// without returns the difference of two sorted lists.
func without(all, some []string) []string {
	var rest []string
	for _, id := range all {
		for len(some) > 0 && some[0] < id {
			some = some[1:]
		}
		if len(some) == 0 || some[0] != id {
			rest = append(rest, id)
		}
	}
	return rest
}

// edit records the change of a group.
func (g *groupEditor) edit(name string, added, removed []string) error {
	members := coordinator.Union(without(g.stored[name].Devices, removed), added)
	for _, id := range removed {
		g.leaves[id] = append(g.leaves[id], name)
	}
	for _, id := range added {
		if !slices.Contains(g.joins[id], name) {
			g.joins[id] = append(g.joins[id], name)
		}
		if len(g.groupsOf[id])+len(g.joins[id]) > attributes.GroupsMax {
			return apply.Invalid("name", "device %s would be in more than %d groups", id, attributes.GroupsMax)
		}
	}
	if g.edited[name] = (groupSpec{Devices: members}); len(members) == 0 {
		delete(g.edited, name)
	}
	return nil
}

func (g *groupEditor) groupsAfter(id string) []string {
	return slices.DeleteFunc(slices.Concat(g.groupsOf[id], g.joins[id]), func(name string) bool { return slices.Contains(g.leaves[id], name) })
}

// regrouped returns the future attribute telemetry.FleetGroup of the known devices whose groups change.
func (g *groupEditor) regrouped() map[string]string {
	groups := map[string]string{}
	for id := range g.groupsOf {
		if len(g.joins[id])+len(g.leaves[id]) > 0 {
			groups[id] = strings.Join(g.groupsAfter(id), ",")
		}
	}
	return groups
}

// advance returns apply.ErrPending if the request has no time for another batch.
func (g *groupEditor) advance(ctx context.Context) error {
	if deadline, ok := ctx.Deadline(); ok && g.moved && time.Until(deadline) < regroupReserve {
		return apply.ErrPending
	}
	g.moved = true
	return nil
}

func (g *groupEditor) move(ctx context.Context, name string, ids []string, member bool) error {
	for batch := range slices.Chunk(ids, v1.DevicesMax) {
		if err := g.advance(ctx); err != nil {
			return err
		}
		if _, err := g.Fleet.ChangeMembers(ctx, name, batch, member, g.request.Confirm); err != nil {
			return fmt.Errorf("change the members of group %s: %w", name, err)
		}
	}
	return nil
}

// review names new devices, which may be misspelt, and finds a device whose readings would expire sooner in its new groups.
func (g *groupEditor) review(ctx context.Context, name string, before, after groupSpec) (review apply.Review, _ error) {
	rules, err := g.RetentionService.StoredRules(ctx)
	var unknown []string
	compared := map[string]bool{}
	keep := store.Forever
	for _, id := range slices.Concat(without(after.Devices, before.Devices), without(before.Devices, after.Devices)) {
		old, known := g.groupsOf[id]
		if !known {
			unknown = append(unknown, id)
			continue
		}
		next := g.groupsAfter(id)
		if key := strings.Join(old, ",") + ",," + strings.Join(next, ","); !compared[key] {
			compared[key] = true
			if rules.ShortensOnMove(old, next) {
				keep = min(keep, retention.ShortestKeep(rules, next))
				review.Risk = "devices such as " + id + " get a shorter retention, which permanently deletes readings after seven days"
			}
		}
	}
	review.Risk = retention.WithWarnings(review.Risk, g.RetentionService.ExpiryWarnings(ctx, keep))
	if risk := g.reported[name]; risk != "" {
		review.Risk = strings.TrimPrefix(review.Risk+"; "+risk, "; ")
	}
	if len(unknown) > 0 {
		review.Warnings = append(review.Warnings, fmt.Sprintf("unknown devices are created: %d, such as %s", len(unknown), unknown[0]))
	}
	return review, err
}
