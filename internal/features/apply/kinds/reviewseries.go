package kinds

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/features/apply"
	"github.com/sluice-iot/sluice/internal/features/mappings"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry/mapping"
)

// compareMappings asks a node to read its sampled messages both ways. Payloads never leave their node.
var compareMappings = noderpc.Method[mappings.MappingChange, mapping.Comparison]{Name: "mapping.compare", Bulk: true}

func (b *Service) serveComparisons() {
	compareMappings.Handle(b.Nodes, func(_ context.Context, change mappings.MappingChange) (mapping.Comparison, error) {
		return b.MappingService.Mapper.Compare(change.Before, change.After), nil
	})
}

// reviewSeries reports the series that changed mappings no longer store, and returns them by device.
func (r *reviewer) reviewSeries(ctx context.Context) map[string][]string {
	changes := r.changesOf("mapping")
	change := mappings.MappingChange{Before: r.Documents.Base(ctx, meta.Mappings), After: r.Documents.Texts(ctx, meta.Mappings)}
	if len(changes) == 0 || len(change.Before) == 0 || r.MappingService.Mapper == nil {
		return nil
	}
	found, err := r.compareSamples(ctx, change)
	if err != nil {
		edits := slices.ContainsFunc(changes, func(c apply.Change) bool { return c.Before != nil })
		r.add(changes[0].SettingID, v1.EffectNote, 0, r.strict && edits, "the series that it no longer stores could not be counted: %v", err)
	}
	lost := map[string][]string{}
	named := map[string][]string{} // by mapping
	for _, series := range found.Lost {
		lost[series.Device] = coordinator.Union(lost[series.Device], []string{series.Sensor})
		named[series.Mapping] = append(named[series.Mapping], series.Device+" "+series.Sensor)
	}
	for _, name := range slices.Sorted(maps.Keys(named)) {
		list := coordinator.Union(named[name])
		r.add(v1.SettingID{Kind: "mapping", Name: name}, v1.EffectSeriesDropped, len(list), r.strict,
			"series of the sampled messages that are no longer stored: %d (%s)", len(list), someOf(list))
		r.effects[len(r.effects)-1].Names = list[:min(len(list), namesMax)]
	}
	for _, t := range mapping.Takeovers(change.Before, change.After) {
		if !found.Sampled[t.Pattern] && named[t.By] == nil { // otherwise the samples have shown the outcome
			r.add(v1.SettingID{Kind: "mapping", Name: t.By}, v1.EffectTopicsDropped, 1, r.strict && r.hasDevices(ctx),
				"it takes the topics %s from the rule %s of mapping %s, and too few messages were sampled to show the effect", t.Topics, t.Pattern, t.Mapping)
		}
	}
	return lost
}

// compareSamples joins the results of the reachable nodes, without the devices that have been deleted.
func (r *reviewer) compareSamples(ctx context.Context, change mappings.MappingChange) (all mapping.Comparison, failed error) {
	all.Sampled = map[string]bool{}
	var ids []string
	for _, answer := range compareMappings.AskAll(ctx, r.Nodes, r.Reachable(), change) {
		if answer.Err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s: %w", answer.Peer, answer.Err))
		}
		for pattern, complete := range answer.Value.Sampled {
			others, seen := all.Sampled[pattern]
			all.Sampled[pattern] = complete && (others || !seen)
		}
		for _, series := range answer.Value.Lost {
			all.Lost = append(all.Lost, series)
			ids = append(ids, series.Device)
		}
	}
	known, err := r.RetentionService.GroupsOfDevices(ctx, coordinator.Union(ids))
	all.Lost = slices.DeleteFunc(all.Lost, func(series mapping.LostSeries) bool {
		_, exists := known[series.Device]
		return err == nil && !exists
	})
	return all, failed
}

// hasDevices also reports true if that is unknown.
func (r *reviewer) hasDevices(ctx context.Context) bool {
	page, err := r.Shards.Devices(ctx, machine.DeviceQuery{Limit: 1, Now: clock.Micros(time.Now())})
	return err != nil || len(page) > 0
}
