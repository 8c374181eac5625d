package kinds

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/alertapi"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/features/alerts/alertlog"
	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	"github.com/sluice-iot/sluice/internal/features/apply"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/device/health"
	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/telemetry"
)

// namesMax bounds v1.SettingEffect.Names.
const namesMax = 1000

// reviewEffects evaluates the devices, their latest values and the sampled messages under the present and the resulting settings.
func (r *reviewer) reviewEffects(ctx context.Context) {
	lost := r.reviewSeries(ctx)
	q := r.coverageQuery(ctx)
	r.reviewAlarmRoutes(q)
	if len(q.Changes)+len(lost)+len(r.regrouped)+len(r.attributes) == 0 && q.Sensors == nil && !q.Rerouted {
		return
	}
	coverage, err := r.compareCoverage(ctx, q, lost)
	if err != nil {
		r.add(r.changes[0].SettingID, v1.EffectNote, 0, r.strict, "the devices that lose a rule or a receiver could not be counted: %v", err)
		return
	}
	for _, name := range slices.Sorted(maps.Keys(coverage.Rules)) {
		r.reportLosses(name, coverage.Rules[name])
	}
	r.report(r.cause("sensor"), v1.EffectNote, coverage.Invalid, false, "series whose latest value becomes invalid, so that rules and aggregates ignore it")
	r.report(r.cause("receiver"), v1.EffectUnrouted, coverage.Unrouted, false, "devices whose anomalies no longer reach a receiver")
}

// cause returns the first change of a kind, or else the first of all.
func (r *reviewer) cause(kind string) v1.SettingID {
	return append(r.changesOf(kind), r.changes[0])[0].SettingID
}

func (r *reviewer) report(id v1.SettingID, t v1.EffectType, tally rules.Tally, confirm bool, what string) {
	if tally.Count > 0 {
		r.add(id, t, tally.Count, confirm, "%s: %d, such as %s", what, tally.Count, tally.Example)
	}
}

// reportLosses asks for no confirmation if the request deletes the rule, because the plan shows that as it is.
func (r *reviewer) reportLosses(name string, losses *rules.Losses) {
	id := v1.SettingID{Kind: "rule", Name: name}
	deleted := false
	for _, c := range r.changesOf("rule") {
		if c.OldName == name {
			id = c.SettingID
			deleted = c.After == nil
		}
	}
	const uncovered = "devices that it no longer covers"
	r.report(id, v1.EffectUncovered, losses.Unselected, r.strict && !deleted, uncovered)
	r.report(id, v1.EffectUncovered, losses.Unread, r.strict, uncovered+", for lack of an input")
	r.report(id, v1.EffectUncovered, losses.Invalid, r.strict, uncovered+", because a sensor's declaration makes the readings that it needs invalid")
	r.report(id, v1.EffectUnrouted, losses.Unrouted, r.strict, "devices whose alerts no longer reach a receiver")
}

func (r *reviewer) coverageQuery(ctx context.Context) *rules.CoverageQuery {
	q := &rules.CoverageQuery{Now: clock.Micros(time.Now())}
	texts := r.Documents.Texts(ctx, health.Settings)
	edits := false
	for _, c := range r.changesOf("rule") {
		change := rules.Change{Name: c.Name, Text: texts[c.Name]}
		if c.Before != nil {
			change.Installed = c.OldName
			edits = true
		}
		q.Changes = append(q.Changes, change)
	}
	before := sensor.WithDefaults(r.Documents.Base(ctx, sensor.Kind), r.Documents.Base(ctx, meta.Mappings))
	if after := sensor.WithDefaults(r.Documents.Texts(ctx, sensor.Kind), r.Documents.Texts(ctx, meta.Mappings)); !maps.Equal(before, after) {
		q.Sensors = after
	}
	q.Routes = routesOf(r.Documents.Base(ctx, alertlog.ReceiversSettings))
	q.NextRoutes = routesOf(r.Documents.Texts(ctx, alertlog.ReceiversSettings))
	q.Rerouted = slices.ContainsFunc(q.Routes, func(old alertlog.Matcher) bool {
		return !slices.ContainsFunc(q.NextRoutes, func(next alertlog.Matcher) bool { return reflect.DeepEqual(old, next) })
	})
	if !edits && q.Sensors == nil && !q.Rerouted && len(r.regrouped) == 0 { // new rules take nothing away
		q.Changes = nil
	}
	return q
}

func routesOf(receivers map[string]string) (list []alertlog.Matcher) {
	for _, name := range slices.Sorted(maps.Keys(receivers)) {
		list = append(list, alertlog.Matcher(decodeSpec[v1.ReceiverSettings]([]byte(receivers[name])).Match))
	}
	return list
}

func (r *reviewer) reviewAlarmRoutes(q *rules.CoverageQuery) {
	getsAlarms := func(m alertlog.Matcher) bool { return alertapi.GetsAlarms(alertapi.AlertMatcher(m)) }
	if slices.ContainsFunc(q.Routes, getsAlarms) && !slices.ContainsFunc(q.NextRoutes, getsAlarms) {
		r.add(r.cause("receiver"), v1.EffectUnrouted, 0, false, "the alarms of the cluster no longer reach a receiver")
	}
}

// compareCoverage asks one shard at a time, which leaves the CPU to ingest.
func (r *reviewer) compareCoverage(ctx context.Context, common *rules.CoverageQuery, lost map[string][]string) (all rules.Coverage, _ error) {
	shards := r.Meta.State().Shards
	groups := byShard(r.regrouped, shards)
	attributes := byShard(r.attributes, shards)
	series := byShard(lost, shards)
	fleetWide := len(common.Changes) > 0 || common.Sensors != nil || common.Rerouted
	for shard := range telemetry.ShardID(shards) {
		q := *common
		q.Groups = groups[shard]
		q.Attributes = attributes[shard]
		q.Lost = series[shard]
		for more := fleetWide || len(q.Groups)+len(q.Attributes)+len(q.Lost) > 0; more; more = q.From != 0 {
			var page rules.Coverage
			response, err := r.Shards.Query(ctx, shard, rules.Kind, q.Encode())
			if err == nil {
				err = json.Unmarshal(response, &page)
			}
			if err != nil {
				return all, fmt.Errorf("review shard %d: %w", shard, err)
			}
			all.Add(&page)
			q.From = page.Next
		}
	}
	return all, nil
}

func byShard[T any](byDevice map[string]T, shards uint32) map[telemetry.ShardID]map[string]T {
	parts := map[telemetry.ShardID]map[string]T{}
	for id, value := range byDevice {
		home := telemetry.ShardOf(id, shards)
		if parts[home] == nil {
			parts[home] = map[string]T{}
		}
		parts[home][id] = value
	}
	return parts
}

// PreviewAttributes returns the warnings for replacing the attributes of a device.
func (d Declared) PreviewAttributes(ctx context.Context, id string, old, next map[string]string) (warnings []string) {
	if !d.dependsOnChange(old, next) {
		return nil
	}
	d = d.begin(&v1.ApplyRequest{}, apply.Literal)
	ctx, _ = d.Documents.Begin(settings.Committed(ctx))
	device := v1.SettingID{Kind: "device", Name: id}
	r := &reviewer{Declared: d, changes: []apply.Change{{SettingID: device}}, attributes: map[string]map[string]string{id: {}}}
	maps.Copy(r.attributes[id], next)
	r.reviewEffects(ctx)
	if groups := next[telemetry.FleetGroup]; groups != old[telemetry.FleetGroup] {
		r.groups.groupsOf[id] = slices.Collect(telemetry.Items(old[telemetry.FleetGroup]))
		r.regrouped = map[string]string{id: groups}
		r.reviewScopes(ctx, device)
	}
	for _, e := range r.effects {
		warnings = append(warnings, e.Kind+" "+e.Name+": "+e.Message)
	}
	return warnings
}

// dependsOnChange spares most writers of attributes the review: a setting that uses an attribute contains its name.
func (d Declared) dependsOnChange(old, next map[string]string) bool {
	if old[telemetry.FleetGroup] != next[telemetry.FleetGroup] {
		return true
	}
	stored := d.Meta.State().Settings
	for _, key := range coordinator.Union(slices.Collect(maps.Keys(old)), slices.Collect(maps.Keys(next))) {
		if old[key] == next[key] {
			continue
		}
		for _, kind := range []string{health.Settings, sensor.Kind, alertlog.ReceiversSettings} {
			for _, text := range stored[kind].Texts {
				if strings.Contains(text, key) {
					return true
				}
			}
		}
	}
	return false
}
