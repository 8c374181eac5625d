package retention

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/control/limits"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// StoredRules returns the rules in the settings.
func (b *Service) StoredRules(ctx context.Context) (Rules, error) {
	return Parse(b.Documents.Texts(ctx, Kind)[Kind])
}

// RetentionLimit returns store.retention as the time for which readings are kept.
func (b *Service) RetentionLimit() store.Keep {
	limit, replicated := limits.InForce(b.Meta.State())["store.retention"]
	if !replicated {
		limit = b.Retention
	}
	return cmp.Or(store.Keep(limit), store.Forever)
}

// DescribeRetention returns the wire form of rules.
func DescribeRetention(rules Rules) []v1.RetentionRule {
	list := []v1.RetentionRule{}
	for _, s := range rules.Selectors() {
		list = append(list, v1.RetentionRule{Sensor: s.Sensor, Group: s.Group, Keep: FormatKeep(rules[s])})
	}
	return list
}

// RetentionRules returns all rules.
func (b *Service) RetentionRules(ctx context.Context) (v1.RetentionRules, error) {
	rules, err := b.StoredRules(ctx)
	out := v1.RetentionRules{Rules: DescribeRetention(rules), Limit: FormatKeep(b.RetentionLimit())}
	for _, r := range b.Reports(ctx) {
		out.Holds = append(out.Holds, r.RetentionHolds...)
	}
	slices.Sort(out.Holds)
	out.Holds = slices.Compact(out.Holds)
	return out, err
}

// ResumeRetention ends the pause of the rules after a restore. Without confirm, it only reports the effect.
func (b *Service) ResumeRetention(ctx context.Context, confirm bool) (v1.RetentionChange, error) {
	texts := b.Documents.Texts(ctx, Kind)
	if texts[Paused] == "" {
		return b.endGrace(ctx, confirm)
	}
	out := v1.RetentionChange{Delay: b.retentionDelay(), Shortens: true}
	if !confirm {
		rules, err := Parse(texts[Kind])
		if err == nil {
			out.Effect, err = b.RetentionEffect(ctx, nil, rules)
		}
		return out, err
	}
	if err := b.Documents.Change(ctx, Kind, Paused, func(string) (string, error) { return "", nil }); err != nil {
		return out, coordinator.AsInvalid(err)
	}
	out.Applied = true
	return out, b.AwaitSettings(ctx, Kind)
}

func (b *Service) retentionDelay() string {
	return FormatKeep(store.Keep(cmp.Or(b.RetentionDelay, DelayDefault)))
}

// ChangeRetention sets a rule, or deletes it if its Keep is empty. It returns ErrInvalid for an invalid rule and
// ErrNotFound for a missing one. ErrConflict refuses a rule beyond store.retention, and a shortening without confirm.
func (b *Service) ChangeRetention(ctx context.Context, rule v1.RetentionRule, dryRun, confirm bool) (v1.RetentionChange, error) {
	out := v1.RetentionChange{Delay: b.retentionDelay()}
	if dryRun {
		old, next, err := b.EditRetention(b.Documents.Texts(ctx, Kind)[Kind], rule)
		if out.Shortens = err == nil && old.ShortensAny(next); out.Shortens {
			out.Effect, err = b.RetentionEffect(ctx, old, next)
		}
		return out, err
	}
	b.Documents.Texts(ctx, Kind) // a change that looks like a repeat would not be compared with the latest version
	err := b.Documents.Change(ctx, Kind, Kind, func(text string) (string, error) {
		old, next, err := b.EditRetention(text, rule)
		if out.Shortens = err == nil && old.ShortensAny(next); out.Shortens && !confirm {
			err = fmt.Errorf("this change permanently deletes readings: preview it with dry_run=true, and apply it with confirm=true: %w", v1.ErrConflict)
		}
		return next.Text(), err
	})
	if err != nil {
		return out, coordinator.AsInvalid(err)
	}
	out.Applied = true
	return out, b.AwaitChange(ctx, Kind)
}

// EditRetention returns the rules before and after a change.
func (b *Service) EditRetention(text string, rule v1.RetentionRule) (old, next Rules, err error) {
	s := Selector{Sensor: rule.Sensor, Group: rule.Group}
	if err := s.Check(); err != nil {
		return nil, nil, coordinator.WithKind(err, v1.ErrInvalid)
	}
	if old, err = Parse(text); err != nil {
		return nil, nil, err
	}
	next = maps.Clone(old)
	if rule.Keep == "" {
		if delete(next, s); len(next) == len(old) {
			return nil, nil, fmt.Errorf("retention rule for %v: %w", s, v1.ErrNotFound)
		}
		return old, next, nil
	}
	if next[s], err = ParseKeep(rule.Keep); err != nil {
		return nil, nil, coordinator.WithKind(err, v1.ErrInvalid)
	}
	if next[s] > b.RetentionLimit() {
		return nil, nil, fmt.Errorf("a rule cannot exceed store.retention, which deletes all readings after %[1]s: raise or remove store.retention on all nodes, "+
			"set this rule, and then limit the other readings with `sluice retention set --keep %[1]s`: %[2]w", FormatKeep(b.RetentionLimit()), v1.ErrConflict)
	}
	return old, next, nil
}

const (
	// PreviewTimeout is how long a dry run counts readings.
	PreviewTimeout = 5 * time.Second
	// previewStep is the longest step of whole hours, so that few buckets are needed.
	previewStep = 366 * 24 * store.RollupStep
)

// RetentionEffect counts the readings that expire under next, but not under old.
func (b *Service) RetentionEffect(ctx context.Context, old, next Rules) (*v1.RetentionEffect, error) {
	out, now := &v1.RetentionEffect{Sensors: []v1.ExpiringReadings{}}, time.Now()
	shortened := map[string]bool{} // by groups
	counting, cancel := context.WithTimeout(ctx, PreviewTimeout)
	defer cancel()
	for m, err := range Members(ctx, b.Shards, machine.DeviceQuery{}) {
		if err != nil {
			return nil, err
		}
		key := strings.Join(m.Groups, ",")
		if _, ok := shortened[key]; !ok {
			shortened[key] = old.Shortens(next, m.Groups)
		}
		if !shortened[key] {
			continue
		}
		if out.Devices++; counting.Err() != nil {
			continue
		}
		found, err := b.expiring(counting, m, old, next, now.UnixMicro())
		if err != nil && counting.Err() == nil {
			return nil, err
		} else if err == nil {
			addExpiring(out, found)
		}
	}
	out.Warnings = b.ExpiryWarnings(ctx, shortestChanged(old, next))
	slices.SortFunc(out.Sensors, func(a, b v1.ExpiringReadings) int {
		return cmp.Or(cmp.Compare(b.Readings, a.Readings), strings.Compare(a.Sensor, b.Sensor))
	})
	return out, nil
}

func addExpiring(sum *v1.RetentionEffect, device []v1.ExpiringReadings) {
	sum.Examined++
	for _, x := range device {
		sum.Readings += x.Readings
		if i := slices.IndexFunc(sum.Sensors, func(y v1.ExpiringReadings) bool { return y.Sensor == x.Sensor && y.Keep == x.Keep }); i >= 0 {
			sum.Sensors[i].Devices++
			sum.Sensors[i].Readings += x.Readings
		} else {
			sum.Sensors = append(sum.Sensors, x)
		}
	}
}

// expiring counts them for one device, with a query for each pair of old and new retention.
func (b *Service) expiring(ctx context.Context, m Member, old, next Rules, now int64) ([]v1.ExpiringReadings, error) {
	keeps := func(sensor string) [2]store.Keep {
		return [2]store.Keep{old.Keep(m.Groups, sensor), next.Keep(m.Groups, sensor)}
	}
	return b.expiringBetween(ctx, m.ID, slices.Concat(old.Selectors(), next.Selectors()), keeps, now)
}

// expiringBetween is expiring for a function that returns the old and the new retention of a sensor.
func (b *Service) expiringBetween(ctx context.Context, id string, selectors []Selector, keeps func(string) [2]store.Keep, now int64) (out []v1.ExpiringReadings, _ error) {
	pairs := map[[2]store.Keep]bool{keeps(""): true}
	for _, s := range selectors {
		pairs[keeps(s.Sensor)] = true
	}
	for pair := range pairs {
		q := store.Aggregate{Device: id, From: pair[0].Cutoff(now), To: pair[1].Cutoff(now), StepMicros: previewStep, Limit: v1.ReadingsLimitMax}
		counts := map[string]uint64{}
		for more := q.From < q.To; more; {
			buckets, err := b.Shards.Buckets(ctx, q)
			if err != nil {
				return nil, err
			}
			for i := range buckets {
				if q.After = &buckets[i]; keeps(q.After.Sensor) == pair {
					counts[q.After.Sensor] += q.After.Count
				}
			}
			more = len(buckets) == q.Limit
		}
		for sensor, n := range counts {
			out = append(out, v1.ExpiringReadings{Sensor: sensor, Keep: FormatKeep(pair[1]), Before: v1.Time(q.To), Devices: 1, Readings: n})
		}
	}
	return out, nil
}

// expiryMargin allows for a node whose clock is ahead, and for the time that a deletion takes to commit.
const expiryMargin = 5 * time.Minute

// checkWholeRollups refuses a deletion that would divide a rollup, including one that only some replicas have made yet.
func (b *Service) checkWholeRollups(ctx context.Context, d *telemetry.RangeDeletion) error {
	rules, err := b.StoredRules(ctx)
	if err != nil {
		return err
	}
	var groups []string
	for m, err := range Members(ctx, b.Shards, machine.DeviceQuery{IDs: []string{d.Device}}) {
		if err != nil {
			return err
		}
		groups = m.Groups
	}
	cutoff := rules.Keep(groups, d.Sensor).Cutoff(time.Now().Add(expiryMargin).UnixMicro())
	for _, end := range [...]int64{d.From, d.To} {
		hour := store.HourOf(end)
		if end == hour || end == math.MinInt64 || end > math.MaxInt64-store.RollupStep {
			continue
		}
		_, err := b.Shards.Buckets(ctx, store.Aggregate{Device: d.Device, Sensor: d.Sensor, From: end, To: end + 1, StepMicros: store.RollupStep, Limit: 1})
		if end < cutoff || errors.Is(err, store.ErrRolledUp) {
			format := func(at int64) string { return time.UnixMicro(at).UTC().Format(time.RFC3339) }
			return fmt.Errorf("readings of %q at %s have expired, and an hourly rollup can only be deleted whole: use %s or %s: %w",
				d.Sensor, format(end), format(hour), format(hour+store.RollupStep), v1.ErrInvalid)
		}
		// Without rules, a deletion stays possible while the store is unreachable.
		if err != nil && b.Meta.State().Settings[Kind].Version > 0 {
			return err
		}
	}
	return nil
}
