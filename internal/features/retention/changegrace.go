package retention

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/device/keeping"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// sparedReadings are those that only a period of grace keeps.
type sparedReadings struct {
	v1.RetentionEffect
	example string         // a device that has some, or that was not examined
	former  keeping.Former // of that device
	latest  int64          // the beginning of the latest period
}

func (b *Service) countSpared(ctx context.Context, limit time.Duration) (*sparedReadings, error) {
	out := &sparedReadings{RetentionEffect: v1.RetentionEffect{Sensors: []v1.ExpiringReadings{}}}
	rules, err := Parse(b.Meta.State().Settings[Kind].Texts[Kind])
	if err != nil || len(rules) == 0 {
		return out, err
	}
	spared, err := ReadSpared(ctx, b.Shards)
	if err != nil || len(spared) == 0 {
		return out, err
	}
	ids := slices.Sorted(maps.Keys(spared))
	groups, err := b.GroupsOfDevices(ctx, ids)
	if err != nil {
		return nil, err
	}
	counting, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for _, id := range ids {
		list := spared[id]
		out.latest = max(out.latest, list[len(list)-1].Until)
		i := slices.IndexFunc(list, func(f keeping.Former) bool { return rules.ShortensOnMove(keeping.Groups(f.Groups), groups[id]) })
		if i < 0 {
			continue // the change has been undone
		}
		out.Devices++
		if counting.Err() != nil && out.example != "" {
			continue
		}
		keeps := func(sensor string) [2]store.Keep {
			return [2]store.Keep{spared.Keep(rules, id, sensor), rules.Keep(groups[id], sensor)}
		}
		found, err := b.expiringBetween(counting, id, rules.Selectors(), keeps, clock.Micros(time.Now()))
		if err == nil {
			addExpiring(&out.RetentionEffect, found)
		}
		if out.example == "" && (err != nil || len(found) > 0) {
			out.example = id
			out.former = list[i]
		}
	}
	return out, nil
}

// GroupsOfDevices returns the groups of some devices.
func (b *Service) GroupsOfDevices(ctx context.Context, ids []string) (map[string][]string, error) {
	const idsPerQuery = 1000
	groups := map[string][]string{}
	for part := range slices.Chunk(ids, idsPerQuery) {
		for m, err := range Members(ctx, b.Shards, machine.DeviceQuery{IDs: part}) {
			if err != nil {
				return nil, err
			}
			groups[m.ID] = m.Groups
		}
	}
	return groups, nil
}

// GraceNotice describes the readings that will expire when their period of grace ends. It is "" if there are none.
func (b *Service) GraceNotice(ctx context.Context) (string, error) {
	if texts := b.Meta.State().Settings[Kind].Texts; texts[Paused] != "" {
		return b.pausedAmount(ctx, texts[Kind])
	}
	s, err := b.countSpared(ctx, time.Second)
	if err != nil || s.example == "" {
		return "", err
	}
	amount := fmt.Sprint(s.Readings)
	if s.Examined < s.Devices {
		amount = "at least " + amount
	}
	end := time.UnixMicro(s.former.Until).Add(keeping.GracePeriod).UTC().Format(time.RFC3339)
	return fmt.Sprintf("a change of groups or a deletion has shortened the retention of devices: %d, with %s readings. Those of %s, whose groups were %q, "+
		"expire at %s: undo the change with `sluice group add` or `sluice group remove`, or expire them now with `sluice retention resume --confirm`",
		s.Devices, amount, s.example, s.former.Groups, end), nil
}

// pausedAmount describes the readings that only a pause of the rules keeps.
func (b *Service) pausedAmount(ctx context.Context, text string) (string, error) {
	rules, err := Parse(text)
	if err != nil || len(rules) == 0 {
		return "", err
	}
	effect, err := b.RetentionEffect(ctx, nil, rules)
	if err != nil || effect.Readings == 0 {
		return "", err
	}
	amount := fmt.Sprint(effect.Readings)
	if effect.Examined < effect.Devices {
		amount = "at least " + amount
	}
	return fmt.Sprintf("the paused retention rules would expire %s readings: keep them with `sluice retention set` or `sluice group add`, "+
		"or expire them now with `sluice retention resume --confirm`", amount), nil
}

// endGrace is ResumeRetention for rules that are not paused.
func (b *Service) endGrace(ctx context.Context, confirm bool) (v1.RetentionChange, error) {
	out := v1.RetentionChange{Delay: b.retentionDelay()}
	s, err := b.countSpared(ctx, PreviewTimeout)
	if err != nil {
		return out, err
	}
	out.Shortens = s.Devices > 0
	if out.Shortens && !confirm {
		out.Effect = &s.RetentionEffect
		rules, _ := b.StoredRules(ctx) // countSpared has parsed them
		out.Effect.Warnings = b.ExpiryWarnings(ctx, shortestChanged(nil, rules))
		return out, nil
	}
	for id := uint32(0); out.Shortens && id < b.Meta.State().Shards; id++ {
		if _, err := b.Shards.Call(ctx, telemetry.ShardID(id), keeping.ProceedRequest(s.latest)); err != nil {
			return out, err
		}
	}
	out.Applied = true
	return out, nil
}
