package kinds

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/features/apply"
	"github.com/sluice-iot/sluice/internal/features/fleet"
	"github.com/sluice-iot/sluice/internal/features/tables"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry/mapping"
)

// reviewTimeout leaves more than half of applyTimeout for the commit.
const reviewTimeout = 20 * time.Second

// reviewer finds the consequences of changes. Its contexts have the transaction with the resulting state.
type reviewer struct {
	Declared
	changes    []apply.Change
	regrouped  map[string]string            // see groupEditor.regrouped
	attributes map[string]map[string]string // all future attributes, by device
	effects    []v1.SettingEffect
	strict     bool // see isStrict
}

// review is the one review behind apply, the routes for single settings and the console. What it cannot count becomes an effect
// that requires confirmation if a count could have, so settings can still be changed during an outage.
func (d Declared) review(ctx context.Context, changes []apply.Change) ([]v1.SettingEffect, error) {
	ctx, cancel := context.WithTimeout(ctx, reviewTimeout)
	defer cancel()
	r := &reviewer{Declared: d, changes: changes, regrouped: d.groups.regrouped()}
	r.strict = r.isStrict(ctx)
	if err := r.reviewReferences(ctx); err != nil || d.offline() {
		return r.effects, err
	}
	r.reviewMappings(ctx)
	for i := range changes {
		r.reviewLoss(settings.Committed(ctx), &changes[i])
	}
	r.reviewRules(ctx)
	r.reviewAccess(ctx)
	if groups := r.changesOf("group"); len(groups) > 0 {
		r.reviewScopes(ctx, groups[0].SettingID)
	}
	r.reviewDeletedMembers()
	r.reviewRenamedGroups(ctx)
	r.reviewRenamedRules(ctx)
	if len(changes) > 0 {
		r.reviewEffects(ctx)
	}
	for _, name := range slices.Sorted(maps.Keys(d.groups.unowned)) {
		if ids := d.groups.unowned[name]; len(ids) > 0 {
			r.add(v1.SettingID{Kind: "group", Name: name}, v1.EffectNote, len(ids), false,
				"listed members without an owner: %d, such as %s; they stay when the file drops them, unless --take-over none adopts them", len(ids), ids[0])
		}
	}
	return r.effects, nil
}

// isStrict reports whether indirect effects, such as devices that lose a rule, require confirmation. They do not if the only cause can be
// groups that follow their devices under an unchanged spec, because a scheduled apply has nobody to ask.
func (r *reviewer) isStrict(ctx context.Context) bool {
	repeated := r.groups.repeated(ctx)
	return slices.ContainsFunc(r.changes, func(c apply.Change) bool {
		if c.Kind == "group" {
			return c.OldName != c.Name || !repeated[c.Name]
		}
		return slices.Contains([]string{"mapping", "sensor", "rule", "receiver", "team"}, c.Kind)
	})
}

func (r *reviewer) add(id v1.SettingID, t v1.EffectType, count int, confirm bool, format string, args ...any) {
	r.effects = append(r.effects, v1.SettingEffect{SettingID: id, Type: t, Count: count, Confirm: confirm, Message: fmt.Sprintf(format, args...)})
}

func (r *reviewer) changesOf(kind string) []apply.Change {
	return slices.DeleteFunc(slices.Clone(r.changes), func(c apply.Change) bool { return c.Kind != kind })
}

// decodeSpec returns the zero value for an absent spec.
func decodeSpec[T any](text json.RawMessage) (spec T) {
	_ = json.Unmarshal(text, &spec) // it was encoded from a T
	return spec
}

// someOf lists the first few names.
func someOf(names []string) string {
	const shown = 5
	if len(names) > shown {
		return strings.Join(names[:shown], ", ") + ", ..."
	}
	return strings.Join(names, ", ")
}

func (r *reviewer) reviewMappings(ctx context.Context) {
	if len(r.changesOf("mapping")) == 0 {
		return
	}
	dropped := mapping.Dropped(r.Documents.Base(ctx, meta.Mappings), r.Documents.Texts(ctx, meta.Mappings))
	for _, name := range slices.Sorted(maps.Keys(dropped)) {
		topics := coordinator.Union(dropped[name])
		r.add(v1.SettingID{Kind: "mapping", Name: name}, v1.EffectTopicsDropped, len(topics), true,
			"topics whose messages are acknowledged but no longer stored: %d (%s)", len(topics), someOf(topics))
	}
}

// renameHint offers renamed_from for a deletion, if the request also creates a setting of that kind.
func (r *reviewer) renameHint(deleted v1.SettingID) string {
	if !slices.ContainsFunc(r.changes, func(c apply.Change) bool { return c.Kind == deleted.Kind && c.Before == nil }) {
		return ""
	}
	return " (if it is renamed, add `renamed_from: " + deleted.Name + "` to the new one)"
}

// reviewLoss finds what is lost with one setting. Its context has no transaction.
func (r *reviewer) reviewLoss(ctx context.Context, c *apply.Change) {
	switch {
	case c.Before == nil:
	case c.Kind == "source":
		r.reviewSource(c)
	case c.Kind == "device-tags":
		old := coordinator.Union(decodeSpec[v1.DeviceTags](c.Before).Tags)
		if tags := without(old, coordinator.Union(decodeSpec[v1.DeviceTags](c.After).Tags)); len(tags) > 0 {
			r.add(c.SettingID, v1.EffectNote, len(tags), false, "tags that no longer name the device: %s", someOf(tags))
		}
	case c.After != nil:
	case c.Kind == "sink":
		n, err := r.undeliveredRecords(ctx, c.Name)
		r.addDropped(c.SettingID, "records", n, err)
	case c.Kind == tables.Kind && !r.offline():
		n, err := r.services.Tables.Unwritten(ctx, c.Name)
		r.addDropped(c.SettingID, "readings", int(n), err)
	case c.Kind == "receiver":
		n, err := r.undeliveredAlerts(ctx, c.Name)
		r.addDropped(c.SettingID, "notifications", n, err)
	case c.Kind == "peers":
		list, _ := r.services.Peers.List(ctx) // the same document has just been read
		if i := slices.IndexFunc(list, func(p v1.Peers) bool { return p.Name == c.Name }); i >= 0 && list[i].Open > 0 {
			r.add(c.SettingID, v1.EffectAlertsClosed, list[i].Open, false, "alerts that close without a recovery: %d%s", list[i].Open, r.renameHint(c.SettingID))
		}
	}
}

func (r *reviewer) reviewSource(c *apply.Change) {
	old := decodeSpec[v1.ConnectorConfig](c.Before)
	next := decodeSpec[v1.ConnectorConfig](c.After)
	if old.Topic != next.Topic || old.Stream != next.Stream || next.Subject != "" && next.Subject != old.Subject {
		input := strings.TrimSpace(old.Topic + old.Stream + " " + old.Subject)
		r.add(c.SettingID, v1.EffectTopicsDropped, 1, true, "it no longer stores all records of %s%s", input, r.renameHint(c.SettingID))
	}
}

func (r *reviewer) addDropped(id v1.SettingID, what string, count int, err error) {
	if err != nil {
		r.add(id, v1.EffectRecordsDropped, 0, true, "its undelivered %s are dropped, and could not be counted: %v", what, err)
	} else if count > 0 {
		r.add(id, v1.EffectRecordsDropped, count, true, "undelivered %s that are dropped: %d%s", what, count, r.renameHint(id))
	}
}

func (r *reviewer) undeliveredRecords(ctx context.Context, sink string) (int, error) {
	if r.offline() {
		return 0, errors.ErrUnsupported
	}
	n, err := r.services.Connectors.Undelivered(ctx, sink)
	return int(n), err
}

func (r *reviewer) undeliveredAlerts(ctx context.Context, name string) (int, error) {
	list, err := r.services.Receivers.Receivers(ctx)
	if err != nil {
		return 0, err
	}
	for i := range list {
		if list[i].Name == name && list[i].Status != nil {
			return list[i].Status.Waiting, nil
		}
	}
	return 0, errors.New("no node is sending notifications")
}

// PreviewMembers returns the warnings for a change of the members of a group.
func (d Declared) PreviewMembers(ctx context.Context, group string, ids []string, member bool) (warnings []string, _ error) {
	d = d.begin(&v1.ApplyRequest{}, apply.Literal)
	g := d.groups
	ctx, _ = d.Documents.Begin(ctx)
	known, err := g.find(ctx, machine.DeviceQuery{IDs: ids})
	moved := slices.DeleteFunc(known, func(id string) bool { return slices.Contains(g.groupsOf[id], group) == member })
	if err != nil || len(moved) == 0 {
		return nil, err
	}
	for _, id := range moved {
		if member {
			g.joins[id] = []string{group}
		} else {
			g.leaves[id] = []string{group}
		}
	}
	change := apply.Change{SettingID: v1.SettingID{Kind: "group", Name: group}, OldName: group, Before: []byte("{}"), After: []byte("{}")}
	if !member && len(ids) < v1.DevicesMax { // a full request is one of many, and counting reads all devices
		if n, err := d.Fleet.CountDevices(ctx, fleet.DeviceQuery{Where: fmt.Sprintf("group = %q", group), Registered: true}); err == nil && n == len(moved) {
			change.After = nil
		}
	}
	expiry, err := g.review(ctx, group, groupSpec{}, groupSpec{Devices: moved})
	if err != nil {
		return nil, err
	}
	if expiry.Risk != "" {
		warnings = append(warnings, "group "+group+": "+expiry.Risk)
	}
	effects, err := d.review(ctx, []apply.Change{change})
	for _, e := range effects {
		warnings = append(warnings, e.Kind+" "+e.Name+": "+e.Message)
	}
	return warnings, err
}
