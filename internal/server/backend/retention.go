package backend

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
	"github.com/sluice-iot/sluice/internal/control/limits"
	"github.com/sluice-iot/sluice/internal/features/retention"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

func (b *Backend) retentionRules(ctx context.Context) (retention.Rules, error) {
	return retention.Parse(b.Documents.Texts(ctx, retention.Kind)[retention.Kind])
}

func (b *Backend) retentionLimit() store.Keep {
	limit, replicated := limits.InForce(b.Meta.State())["store.retention"]
	if !replicated {
		limit = b.Retention
	}
	return cmp.Or(store.Keep(limit), store.Forever)
}

func describeRetention(rules retention.Rules) []v1.RetentionRule {
	list := []v1.RetentionRule{}
	for _, s := range rules.Selectors() {
		list = append(list, v1.RetentionRule{Sensor: s.Sensor, Group: s.Group, Keep: retention.FormatKeep(rules[s])})
	}
	return list
}

// RetentionRules implements api.Retention.
func (b *Backend) RetentionRules(ctx context.Context) (v1.RetentionRules, error) {
	rules, err := b.retentionRules(ctx)
	out := v1.RetentionRules{Rules: describeRetention(rules), Limit: retention.FormatKeep(b.retentionLimit())}
	for _, r := range b.Reports(ctx) {
		out.Holds = append(out.Holds, r.RetentionHolds...)
	}
	slices.Sort(out.Holds)
	out.Holds = slices.Compact(out.Holds)
	return out, err
}

// ResumeRetention implements api.Retention.
func (b *Backend) ResumeRetention(ctx context.Context, confirm bool) (v1.RetentionChange, error) {
	texts := b.Documents.Texts(ctx, retention.Kind)
	if texts[retention.Paused] == "" {
		return b.endGrace(ctx, confirm)
	}
	out := v1.RetentionChange{Delay: b.retentionDelay(), Shortens: true}
	if !confirm {
		rules, err := retention.Parse(texts[retention.Kind])
		if err == nil {
			out.Effect, err = b.retentionEffect(ctx, nil, rules)
		}
		return out, err
	}
	if err := b.Documents.Change(ctx, retention.Kind, retention.Paused, func(string) (string, error) { return "", nil }); err != nil {
		return out, refused(err)
	}
	out.Applied = true
	return out, b.inForce(ctx, retention.Kind)
}

func (b *Backend) retentionDelay() string {
	return retention.FormatKeep(store.Keep(cmp.Or(b.RetentionDelay, retention.DelayDefault)))
}

// ChangeRetention implements api.Retention.
func (b *Backend) ChangeRetention(ctx context.Context, rule v1.RetentionRule, dryRun, confirm bool) (v1.RetentionChange, error) {
	out := v1.RetentionChange{Delay: b.retentionDelay()}
	if dryRun {
		old, next, err := b.editRetention(b.Documents.Texts(ctx, retention.Kind)[retention.Kind], rule)
		if out.Shortens = err == nil && old.ShortensAny(next); out.Shortens {
			out.Effect, err = b.retentionEffect(ctx, old, next)
		}
		return out, err
	}
	b.Documents.Texts(ctx, retention.Kind) // a change that looks like a repeat would not be compared with the latest version
	err := b.Documents.Change(ctx, retention.Kind, retention.Kind, func(text string) (string, error) {
		old, next, err := b.editRetention(text, rule)
		if out.Shortens = err == nil && old.ShortensAny(next); out.Shortens && !confirm {
			err = fmt.Errorf("this change permanently deletes readings: preview it with dry_run=true, and apply it with confirm=true: %w", v1.ErrConflict)
		}
		return next.Text(), err
	})
	if err != nil {
		return out, refused(err)
	}
	out.Applied = true
	return out, b.awaitChange(ctx, retention.Kind)
}

// editRetention returns the rules before and after a change.
func (b *Backend) editRetention(text string, rule v1.RetentionRule) (old, next retention.Rules, err error) {
	s := retention.Selector{Sensor: rule.Sensor, Group: rule.Group}
	if err := s.Check(); err != nil {
		return nil, nil, kindError{err, v1.ErrInvalid}
	}
	if old, err = retention.Parse(text); err != nil {
		return nil, nil, err
	}
	next = maps.Clone(old)
	if rule.Keep == "" {
		if delete(next, s); len(next) == len(old) {
			return nil, nil, fmt.Errorf("retention rule for %v: %w", s, v1.ErrNotFound)
		}
		return old, next, nil
	}
	if next[s], err = retention.ParseKeep(rule.Keep); err != nil {
		return nil, nil, kindError{err, v1.ErrInvalid}
	}
	if next[s] > b.retentionLimit() {
		return nil, nil, fmt.Errorf("a rule cannot exceed store.retention, which deletes all readings after %[1]s: raise or remove store.retention on all nodes, "+
			"set this rule, and then limit the other readings with `sluice retention set --keep %[1]s`: %[2]w", retention.FormatKeep(b.retentionLimit()), v1.ErrConflict)
	}
	return old, next, nil
}

const (
	// previewTime is how long a dry run counts readings.
	previewTime = 5 * time.Second
	// previewStep is the longest step of whole hours, so that few buckets are needed.
	previewStep = 366 * 24 * store.RollupStep
)

// retentionEffect counts the readings that expire under next, but not under old.
func (b *Backend) retentionEffect(ctx context.Context, old, next retention.Rules) (*v1.RetentionEffect, error) {
	out, now := &v1.RetentionEffect{Sensors: []v1.ExpiringReadings{}}, time.Now()
	shortened := map[string]bool{} // by groups
	counting, cancel := context.WithTimeout(ctx, previewTime)
	defer cancel()
	for m, err := range retention.Members(ctx, b.Shards, machine.DeviceQuery{}) {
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
	out.Warnings = b.expiryWarnings(ctx, shortestChanged(old, next))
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
func (b *Backend) expiring(ctx context.Context, m retention.Member, old, next retention.Rules, now int64) ([]v1.ExpiringReadings, error) {
	keeps := func(sensor string) [2]store.Keep {
		return [2]store.Keep{old.Keep(m.Groups, sensor), next.Keep(m.Groups, sensor)}
	}
	return b.expiringBetween(ctx, m.ID, slices.Concat(old.Selectors(), next.Selectors()), keeps, now)
}

// expiringBetween is expiring for a function that returns the old and the new retention of a sensor.
func (b *Backend) expiringBetween(ctx context.Context, id string, selectors []retention.Selector, keeps func(string) [2]store.Keep, now int64) (out []v1.ExpiringReadings, _ error) {
	pairs := map[[2]store.Keep]bool{keeps(""): true}
	for _, s := range selectors {
		pairs[keeps(s.Sensor)] = true
	}
	for pair := range pairs {
		q := store.Aggregate{Device: id, From: pair[0].Cutoff(now), To: pair[1].Cutoff(now), StepMicros: previewStep, Limit: v1.ReadingsLimitMax}
		counts := map[string]uint64{}
		for more := q.From < q.To; more; {
			buckets, err := b.Buckets(ctx, q)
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
			out = append(out, v1.ExpiringReadings{Sensor: sensor, Keep: retention.FormatKeep(pair[1]), Before: v1.Time(q.To), Devices: 1, Readings: n})
		}
	}
	return out, nil
}

// expiryMargin allows for a node whose clock is ahead, and for the time that a deletion takes to commit.
const expiryMargin = 5 * time.Minute

// checkWholeRollups refuses a deletion that would divide a rollup, including one that only some replicas have made yet.
func (b *Backend) checkWholeRollups(ctx context.Context, d *telemetry.RangeDeletion) error {
	rules, err := b.retentionRules(ctx)
	if err != nil {
		return err
	}
	var groups []string
	for m, err := range retention.Members(ctx, b.Shards, machine.DeviceQuery{IDs: []string{d.Device}}) {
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
		_, err := b.Buckets(ctx, store.Aggregate{Device: d.Device, Sensor: d.Sensor, From: end, To: end + 1, StepMicros: store.RollupStep, Limit: 1})
		if end < cutoff || errors.Is(err, store.ErrRolledUp) {
			format := func(at int64) string { return time.UnixMicro(at).UTC().Format(time.RFC3339) }
			return fmt.Errorf("readings of %q at %s have expired, and an hourly rollup can only be deleted whole: use %s or %s: %w",
				d.Sensor, format(end), format(hour), format(hour+store.RollupStep), v1.ErrInvalid)
		}
		// Without rules, a deletion stays possible while the store is unreachable.
		if err != nil && b.Meta.State().Settings[retention.Kind].Version > 0 {
			return err
		}
	}
	return nil
}
