package kinds

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	"github.com/sluice-iot/sluice/internal/features/apply"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/device/health"
	"github.com/sluice-iot/sluice/telemetry"
)

// ruleReview is a rule that changes, or that depends on groups which do.
type ruleReview struct {
	id        v1.SettingID
	old, next *rules.Rule // nil if absent; the same if the rule does not change
	rules.Outcome
}

func acts(r *rules.Rule) bool { return r != nil && (r.OnOpen != nil || r.OnClear != nil) }

// parseStored returns nil for a rule that is absent or invalid, which no shard runs.
func parseStored(texts map[string]string, name string) *rules.Rule {
	r, err := rules.ParseAny(name, texts[name])
	if err != nil {
		return nil
	}
	return r
}

func (r *reviewer) affectedRules(ctx context.Context) (list []*ruleReview) {
	unchanged := maps.Clone(r.Documents.Base(ctx, health.Settings))
	after := r.Documents.Texts(ctx, health.Settings)
	for _, c := range r.changesOf("rule") {
		if bytes.Equal(c.Before, c.After) {
			continue // a mere rename keeps the stored document, even one of an earlier version
		}
		v := &ruleReview{id: c.SettingID, old: parseStored(unchanged, c.OldName), next: parseStored(after, c.Name)}
		delete(unchanged, c.OldName)
		if r.mode != apply.Literal || v.old != nil || acts(v.next) { // the route for one rule has its own survey
			list = append(list, v)
		}
	}
	if len(r.regrouped) == 0 {
		return list
	}
	for _, name := range slices.Sorted(maps.Keys(unchanged)) {
		if rule := parseStored(unchanged, name); rule != nil && slices.Contains(rule.Attributes(), telemetry.FleetGroup) {
			list = append(list, &ruleReview{id: v1.SettingID{Kind: "rule", Name: name}, old: rule, next: rule})
		}
	}
	return list
}

func (r *reviewer) reviewRules(ctx context.Context) {
	list := r.affectedRules(ctx)
	if len(list) == 0 {
		return
	}
	err := r.countOutcomes(ctx, list)
	// A new rule is meant to act on later readings. One that replaces a deleted rule may widen it, and repeats its actions.
	replaces := slices.ContainsFunc(list, func(v *ruleReview) bool { return v.next == nil && acts(v.old) })
	for _, v := range list {
		confirm := acts(v.next) && (v.old != nil || replaces)
		if err == nil {
			r.reportOutcome(v, confirm)
		} else {
			r.add(v.id, v1.EffectNote, 0, confirm, "its alerts and commands could not be counted: %v", err)
		}
	}
}

// countOutcomes asks one shard at a time, which leaves the CPU to ingest.
func (r *reviewer) countOutcomes(ctx context.Context, list []*ruleReview) error {
	if _, err := r.ShardCount(); err != nil {
		return err
	}
	changes := make([]rules.Change, len(list))
	for i, v := range list {
		changes[i].Name = v.id.Name
		if v.old != nil {
			changes[i].Installed = v.old.Name
		}
		if v.next != nil {
			changes[i].Text = v.next.Text
		}
	}
	queries := make([]rules.ReviewQuery, r.Meta.State().Shards)
	for i := range queries {
		queries[i] = rules.ReviewQuery{Changes: changes, Groups: map[string]string{}, Now: clock.Micros(time.Now())}
	}
	for id, groups := range r.regrouped {
		queries[telemetry.ShardOf(id, uint32(len(queries)))].Groups[id] = groups
	}
	for shard := range queries {
		if err := r.reviewShard(ctx, telemetry.ShardID(shard), &queries[shard], list); err != nil {
			return fmt.Errorf("review shard %d: %w", shard, err)
		}
	}
	return nil
}

func (r *reviewer) reviewShard(ctx context.Context, shard telemetry.ShardID, q *rules.ReviewQuery, list []*ruleReview) error {
	for {
		response, err := r.Shards.Query(ctx, shard, rules.Kind, q.Encode())
		if err != nil {
			return err
		}
		var page rules.Review
		if err := json.Unmarshal(response, &page); err != nil {
			return err
		}
		for i := range min(len(page.Outcomes), len(list)) {
			list[i].Add(&page.Outcomes[i])
		}
		if page.Next == 0 {
			return nil
		}
		q.From = page.Next
	}
}

func describeAction(a *rules.Action) string {
	if a.Command == "" {
		return "a desired state"
	}
	return "the command " + a.Command
}

func (r *reviewer) reportOutcome(v *ruleReview, confirm bool) {
	report := func(t v1.EffectType, tally rules.Tally, confirm bool, what, hint string) {
		if tally.Count > 0 {
			r.add(v.id, t, tally.Count, confirm, "%s: %d, such as %s%s", what, tally.Count, tally.Example, hint)
		}
	}
	const closed = "alerts that close without a recovery"
	if v.next == nil {
		report(v1.EffectAlertsClosed, v.Closed, false, closed, r.renameHint(v.id))
		return
	}
	report(v1.EffectAlertsClosed, v.Closed, false, closed, "")
	if a := v.next.OnOpen; a != nil {
		report(v1.EffectCommands, v.Opened, confirm || r.strict, "devices that get "+describeAction(a)+" for their present values", "")
	}
	if a := v.next.OnClear; a != nil {
		report(v1.EffectCommands, v.Cleared, confirm, "devices that get "+describeAction(a)+" as their alerts close", "")
	}
	if confirm && v.Added.Count > v.Opened.Count {
		// The stored history, which the shards have not seen, can fire a forecast at once.
		report(v1.EffectNote, v.Added, v.next.Within > 0, "further devices to which its actions apply", "")
	}
	if v.old != v.next && r.mode != apply.Literal && !r.groups.fills(v.next.Devices) {
		for _, text := range v.Survey.Warnings(v.next) {
			r.add(v.id, v1.EffectNote, 0, false, "%s", text)
		}
	}
}

// reviewRenamedRules names the gateways whose agents take a renamed rule for a new one.
func (r *reviewer) reviewRenamedRules(ctx context.Context) {
	texts := r.Documents.Texts(ctx, health.Settings)
	renamed := slices.DeleteFunc(r.changesOf("rule"), func(c apply.Change) bool { return c.OldName == c.Name || !acts(parseStored(texts, c.Name)) })
	if len(renamed) == 0 || r.services.Sites == nil {
		return
	}
	sites, err := r.services.Sites.List(ctx)
	if err != nil {
		r.add(renamed[0].SettingID, v1.EffectNote, 0, r.strict, "the versions of gateways could not be checked: %v", err)
	}
	earlier := agentsOfRelease1(sites)
	for i := 0; i < len(renamed) && len(earlier) > 0; i++ {
		r.add(renamed[i].SettingID, v1.EffectCommands, len(earlier), r.strict,
			"gateways whose agent of release 1.0 repeats the actions of its open alerts: %d (%s); upgrade them first", len(earlier), someOf(earlier))
	}
}

func agentsOfRelease1(sites []v1.Site) (ids []string) {
	for i := range sites {
		if strings.HasPrefix(strings.TrimPrefix(sites[i].Version, "v"), "1.0.") {
			ids = append(ids, sites[i].ID)
		}
	}
	return ids
}
