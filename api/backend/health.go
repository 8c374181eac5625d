package backend

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/api"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/device/filter"
	"github.com/sluice-iot/sluice/device/health"
	"github.com/sluice-iot/sluice/internal/alerting/rules"
	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry"
)

// Health implements api.Fleet.
func (b *Backend) Health(ctx context.Context, q api.DeviceQuery) ([]api.DeviceHealth, error) {
	if _, err := b.fleetShards(); err != nil {
		return nil, err
	}
	found, err := b.Shards.Devices(ctx, machine.DeviceQuery{IDs: q.IDs, After: q.After, Limit: q.Limit, Where: filter.Portable(q.Where), Now: q.Now, Registered: true})
	out := make([]api.DeviceHealth, 0, len(found))
	for i := range found {
		if h := describeHealth(&found[i]); h != nil {
			out = append(out, api.DeviceHealth{ID: found[i].ID, Health: *h})
		}
	}
	return out, err
}

// describeHealth is nil if the shard has not told it.
func describeHealth(d *machine.Device) *api.Health {
	life := d.Life
	if life == nil {
		return nil
	}
	out := &api.Health{State: life.State, Reason: life.Reason, Battery: describeGauge(life.Battery), Signal: describeGauge(life.Signal), Severity: api.Float(life.Severity)}
	if i := slices.IndexFunc(d.Attributes, func(a telemetry.Attribute) bool { return a.Key == telemetry.FleetGroup }); i >= 0 {
		out.Groups = slices.Collect(telemetry.Items(d.Attributes[i].Value))
	}
	if life.Since != 0 {
		out.Since = pointerTo(api.Time(life.Since))
	}
	if life.HasSent {
		out.LastSeen = pointerTo(api.Time(d.LastSeen))
	}
	if life.Rate != nil {
		out.Rate = pointerTo(api.Float(*life.Rate))
	}
	if life.Battery != nil {
		if days, ok := life.Battery.Days(); ok {
			out.Battery.Days = pointerTo(api.Float(days))
		}
	}
	return out
}

func describeGauge(g *health.Gauge) *api.Gauge {
	if g == nil {
		return nil
	}
	out := &api.Gauge{Sensor: g.Sensor, Time: api.Time(g.Time), Value: api.Float(g.Value)}
	if g.HasTrend {
		out.Trend = pointerTo(api.Float(g.Trend))
	}
	return out
}

func pointerTo[T any](v T) *T { return &v }

// HealthRules implements api.Fleet.
func (b *Backend) HealthRules(ctx context.Context) ([]api.HealthRule, error) {
	onHealth, onReadings := rules.Split(b.Documents.Texts(ctx, health.Settings))
	out, err := b.healthRules(ctx, onHealth)
	if err != nil {
		return nil, err
	}
	more, err := b.readingRules(ctx, onReadings)
	out = append(out, more...)
	slices.SortFunc(out, func(x, y api.HealthRule) int { return cmp.Compare(x.Name, y.Name) })
	return out, err
}

func (b *Backend) healthRules(ctx context.Context, texts map[string]string) ([]api.HealthRule, error) {
	rules, _ := health.ParseRules(texts) // status names those that cannot be read
	if len(rules) == 0 {
		return nil, nil
	}
	parts, err := b.Shards.QueryAll(ctx, health.Kind, nil)
	if err != nil {
		return nil, err
	}
	out := make([]api.HealthRule, len(rules))
	for i, r := range rules {
		after := (time.Duration(r.ClearAfter) * time.Second).String()
		out[i] = api.HealthRule{Name: r.Name, Kind: v1.RuleKindHealth, HealthRuleRequest: api.HealthRuleRequest{Where: r.Where, Severity: r.Severity, ClearAfter: after}}
	}
	for id, part := range parts {
		var raised map[string]int
		if err := json.Unmarshal(part, &raised); err != nil {
			return nil, fmt.Errorf("decode raised rules of shard %d: %w", id, err)
		}
		total := 0
		for _, n := range raised {
			total += n
		}
		for i := range out {
			out[i].Raised += raised[out[i].Name]
			out[i].Full = out[i].Full || raised[out[i].Name] >= health.RaisedMax || total >= health.RaisedTotalMax
		}
	}
	return out, nil
}

// What a rule has unless it says otherwise. The severity is that of missing data.
const ruleSeverity, ruleClearAfter = 60, "1m"

// PutHealthRule implements api.Fleet.
func (b *Backend) PutHealthRule(ctx context.Context, name string, req api.HealthRuleRequest) error {
	_, err := b.SaveRule(ctx, name, req)
	return err
}

func (b *Backend) putHealthRule(ctx context.Context, name string, req api.HealthRuleRequest) error {
	after, err := duration.Parse(cmp.Or(req.ClearAfter, ruleClearAfter))
	if err != nil {
		return kindError{fmt.Errorf("clear_after: %w", err), api.ErrInvalid}
	}
	rule := health.Rule{Name: name, Where: filter.Portable(req.Where), Severity: cmp.Or(req.Severity, ruleSeverity), ClearAfter: int64(after / time.Second)}
	if err := rule.Check(); err != nil {
		return kindError{err, api.ErrInvalid}
	}
	return b.changeRule(ctx, name, func(string) (string, error) { return rule.Text() })
}

// RemoveHealthRule implements api.Fleet.
func (b *Backend) RemoveHealthRule(ctx context.Context, name string) error {
	return b.changeRule(ctx, name, func(old string) (string, error) {
		if old == "" {
			return "", fmt.Errorf("health rule %q: %w", name, api.ErrNotFound)
		}
		return "", nil
	})
}

func (b *Backend) changeRule(ctx context.Context, name string, edit func(string) (string, error)) error {
	if _, err := b.fleetShards(); err != nil {
		return err
	}
	inShards := false // the old or the new version is a rule on readings
	err := b.Documents.Change(ctx, health.Settings, name, func(old string) (string, error) {
		text, err := edit(old)
		inShards = rules.OnReadings(old) || rules.OnReadings(text)
		return text, err
	})
	if err != nil {
		return refused(err)
	}
	if err := b.inForce(ctx, health.Settings); err != nil || !inShards {
		return err
	}
	return b.awaitRule(ctx, name)
}
