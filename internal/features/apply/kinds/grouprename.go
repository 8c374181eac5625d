package kinds

import (
	"context"
	"fmt"
	"slices"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/auth/token"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/features/apply/ownership"
	"github.com/sluice-iot/sluice/shard/device/membership"
	"github.com/sluice-iot/sluice/telemetry"
)

// groupRenames has the old name of each group whose members are being moved, by its new name. Both groups exist meanwhile.
const groupRenames = "group-renames"

// GroupRenameSettings describes those documents.
func GroupRenameSettings() settings.Kind {
	check := func(texts map[string]string, name string) error { return telemetry.CheckGroup(texts[name]) }
	return settings.Kind{Name: groupRenames, Max: 256, BytesMax: 1 << 10, Check: check}
}

// GroupJobs is implemented by *jobs.Service.
type GroupJobs interface {
	// RenameGroup changes the targets of the jobs that have not ended. It may be repeated.
	RenameGroup(ctx context.Context, from, to string) error
	// Unrenamable returns the jobs whose filter names the group in a way that RenameGroup cannot change.
	Unrenamable(ctx context.Context, from, to string) ([]string, error)
}

// renaming reports whether an earlier request has begun to rename a group.
func (g *groupEditor) renaming(ctx context.Context, from, to string) bool {
	return g.Documents.Base(ctx, groupRenames)[to] == from
}

// renameGroup gives a new name all members of a group, with their owners, tokens and jobs. The request then edits the group as if it had
// always had that name. Members join before the commit and leave after it, so they never lack both names.
func (d Declared) renameGroup(ctx context.Context, from, to string) error {
	g := d.groups
	if d.offline() {
		return g.remove(ctx, from)
	}
	members := g.stored[from].Devices
	added := slices.DeleteFunc(slices.Clone(members), func(id string) bool { return slices.Contains(g.groupsOf[id], to) })
	if err := g.edit(from, nil, members); err != nil {
		return err
	}
	if err := g.edit(to, added, nil); err != nil {
		return err
	}
	claims, err := g.inherit(ctx, from, to)
	if err != nil {
		return err
	}
	if err := d.renameScopes(ctx, from, to); err != nil {
		return err
	}
	err = settings.BeforeCommit(ctx, func(ctx context.Context) error {
		if err := d.Documents.Change(ctx, groupRenames, to, coordinator.ReplaceWith(from)); err != nil {
			return err
		}
		if err := g.moveClaims(ctx, to, claims, true); err != nil {
			return err
		}
		if err := g.move(ctx, to, added, true); err != nil {
			return err
		}
		return d.Fleet.ChangePeriods(ctx, membership.Copy(from, to))
	})
	if err != nil {
		return err
	}
	return settings.AfterCommit(ctx, func(ctx context.Context) error { return d.finishRename(ctx, from, to, claims) })
}

// inherit makes the members and claims of a group the starting point of another, and returns the claims by owner.
func (g *groupEditor) inherit(ctx context.Context, from, to string) (map[string][]string, error) {
	claims := map[string][]string{}
	for _, owner := range g.holders[from] {
		ids, err := g.readClaims(ctx, ownership.Holder{Group: from, Owner: owner})
		if err != nil {
			return nil, err
		}
		claims[owner] = ids
		heir := ownership.Holder{Group: to, Owner: owner}
		own, err := g.readClaims(ctx, heir)
		if err != nil {
			return nil, err
		}
		g.claimed[heir] = coordinator.Union(own, ids)
		g.holders[to] = coordinator.Union(g.holders[to], []string{owner})
	}
	g.stored[to] = groupSpec{Devices: coordinator.Union(g.stored[to].Devices, g.stored[from].Devices)}
	return claims, nil
}

func (g *groupEditor) moveClaims(ctx context.Context, group string, claims map[string][]string, add bool) error {
	for owner, ids := range claims {
		if err := g.writeClaims(ctx, ownership.Holder{Group: group, Owner: owner}, ids, add); err != nil {
			return err
		}
	}
	return nil
}

func (d Declared) finishRename(ctx context.Context, from, to string, claims map[string][]string) error {
	g := d.groups
	if d.services.Jobs != nil {
		if err := d.services.Jobs.RenameGroup(ctx, from, to); err != nil {
			return fmt.Errorf("rename group %s in jobs: %w", from, err)
		}
	}
	_ = d.AwaitSettings(ctx, token.Kind) // a node that is behind hears of it later
	if err := g.moveClaims(ctx, from, claims, false); err != nil {
		return err
	}
	if err := g.move(ctx, from, g.stored[from].Devices, false); err != nil {
		return err
	}
	if err := d.Fleet.ChangePeriods(ctx, membership.Revoke(from, nil)); err != nil {
		return err
	}
	return d.Documents.Change(ctx, groupRenames, to, coordinator.ReplaceWith(""))
}

func renamed(groups []string, from, to string) []string {
	if i := slices.Index(groups, from); i >= 0 {
		return coordinator.Union(groups[:i], groups[i+1:], []string{to})
	}
	return groups
}

func (d Declared) renameScopes(ctx context.Context, from, to string) error {
	for name, text := range d.Documents.Base(ctx, token.Kind) {
		if t, err := token.Parse(text); err != nil || !t.Scope.HasGroups() || !slices.Contains(t.Scope.Groups, from) {
			continue
		}
		err := d.Documents.Change(ctx, token.Kind, name, func(text string) (string, error) {
			t, err := token.Parse(text)
			if err != nil {
				return "", err
			}
			t.Scope.Groups = renamed(t.Scope.Groups, from, to)
			return t.Text(), nil
		})
		if err != nil {
			return err
		}
	}
	return d.renameTeams(ctx, from, to)
}

func (d Declared) renameTeams(ctx context.Context, from, to string) error {
	teams, err := d.teams(ctx)
	for name, team := range teams {
		if err == nil && slices.Contains(team.Groups, from) {
			team.Groups = renamed(team.Groups, from, to)
			err = d.setTeam(ctx, name, team)
		}
	}
	return err
}

// reviewRenamedGroups names the retention rules and jobs that do not follow a rename.
func (r *reviewer) reviewRenamedGroups(ctx context.Context) {
	for _, c := range r.changesOf("group") {
		if c.OldName == c.Name || r.services.Jobs == nil {
			continue
		}
		if rules, err := r.RetentionService.StoredRules(ctx); err == nil && rules.ShortensOnMove([]string{c.OldName}, []string{c.Name}) {
			r.add(c.SettingID, v1.EffectRecordsDropped, 0, true, "its devices get a shorter retention, which permanently deletes readings after seven days")
		}
		if ids, err := r.services.Jobs.Unrenamable(ctx, c.OldName, c.Name); err != nil {
			r.add(c.SettingID, v1.EffectNote, 0, r.strict, "its jobs could not be checked: %v", err)
		} else if len(ids) > 0 {
			r.add(c.SettingID, v1.EffectMissingReference, len(ids), r.strict, "jobs whose filter does not match its new name: %s", someOf(ids))
		}
	}
}
