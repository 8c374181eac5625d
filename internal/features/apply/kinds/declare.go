package kinds

import (
	"context"
	"fmt"
	"reflect"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/auth/policy"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/features/alerts/alertlog"
	"github.com/sluice-iot/sluice/internal/features/alerts/notify"
	"github.com/sluice-iot/sluice/internal/features/apply"
	"github.com/sluice-iot/sluice/internal/features/dashboard"
	"github.com/sluice-iot/sluice/internal/features/identity/provision"
	"github.com/sluice-iot/sluice/internal/features/retention"
	"github.com/sluice-iot/sluice/shard/detection"
	"github.com/sluice-iot/sluice/shard/device/health"
)

func (d Declared) mappingKind() *apply.Kind {
	return apply.Define(v1.SettingKind{Name: "mapping", Role: rbac.Operator}, apply.Store[string]{
		Read: d.texts(meta.Mappings), Set: d.MappingService.PutMapping, Delete: d.MappingService.RemoveMapping,
	})
}

func (d Declared) deviceTagsKind() *apply.Kind {
	return apply.Define(v1.SettingKind{Name: "device-tags", Role: rbac.Operator, Single: true}, apply.Store[v1.DeviceTags]{
		Read: func(ctx context.Context) (map[string]v1.DeviceTags, error) {
			tags, err := d.Fleet.DeviceTags(ctx)
			return single(v1.DeviceTags{Tags: tags}, len(tags) > 0), err
		},
		Set:    func(ctx context.Context, _ string, t v1.DeviceTags) error { return d.Fleet.SetDeviceTags(ctx, t.Tags) },
		Delete: func(ctx context.Context, _ string) error { return d.Fleet.SetDeviceTags(ctx, nil) },
	})
}

func (d Declared) policyKind() *apply.Kind {
	return apply.Define(v1.SettingKind{Name: "policy", Role: rbac.Admin}, apply.Store[string]{
		Read: d.texts(policy.Kind), Set: d.Broker.StorePolicy, Delete: d.Broker.RemovePolicy, Review: d.reviewPolicy,
	})
}

func (d Declared) templateKind() *apply.Kind {
	fields := d.secretFields()
	return apply.Define(v1.SettingKind{Name: "template", Role: rbac.Admin}, apply.Store[string]{
		Read: d.texts(provision.TemplatesKind), Set: d.Identity.PutTemplate, Delete: d.Identity.RemoveTemplate,
		Embedded: func(text string) []string { return provision.DeclaredSecrets(text, fields) },
	})
}

func (d Declared) retentionKind() *apply.Kind {
	return apply.Define(v1.SettingKind{Name: "retention", Role: rbac.Admin, Single: true}, apply.Store[retentionSpec]{
		Read: func(ctx context.Context) (map[string]retentionSpec, error) {
			rules, err := d.RetentionService.StoredRules(ctx)
			return single(retentionSpec{retention.DescribeRetention(rules)}, len(rules) > 0), err
		},
		Set: d.setRetention, Review: d.reviewRetention, Selectors: []string{"rules.*.group", "rules.*.sensor"},
		Delete: func(ctx context.Context, name string) error { return d.setRetention(ctx, name, retentionSpec{}) },
	})
}

func (d Declared) receiverKind() *apply.Kind {
	receivers := d.services.Receivers
	return apply.Define(v1.SettingKind{
		Name: "receiver", Role: rbac.Admin, Secrets: fieldsWith[v1.ReceiverSecrets]("json"),
	}, apply.Store[v1.ReceiverRequest]{
		Read: receivers.Definitions, Delete: receivers.RemoveReceiver,
		Rename: renameIn(alertlog.ReceiversSettings), Selectors: []string{"match.*"},
		Harmless: []string{
			"match", "interval", "repeat", "group_by", "group_wait", "console_url", "time_zone", "anomaly_budget", "summary_at", "from", "to",
			"content_type", "max_alerts", "headers", "template", "secret", "password", "oauth_client_secret",
		},
		Set: func(ctx context.Context, name string, r v1.ReceiverRequest) error {
			return errorOf(receivers.PutReceiver(ctx, name, r))
		},
	})
}

func (d Declared) ruleKind() *apply.Kind {
	return apply.Define(v1.SettingKind{Name: "rule", Role: rbac.Operator}, apply.Store[v1.RuleDefinition]{
		Read: byName(func(ctx context.Context) ([]v1.Rule, error) { return d.Alerting.RuleDefinitions(ctx), nil },
			func(r v1.Rule) (string, v1.RuleDefinition) { return r.Name, r.RuleDefinition }),
		Set: d.setRule, Delete: d.Alerting.RemoveRule, Rename: d.renameRule, Selectors: []string{"devices"},
	})
}

func (d Declared) peersKind() *apply.Kind {
	peers := d.services.Peers
	return apply.Define(v1.SettingKind{Name: "peers", Role: rbac.Operator}, apply.Store[v1.PeerComparison]{
		Read: d.comparisons, Set: peers.Set, Delete: peers.Delete,
		Rename: (&detection.Control{Documents: d.Documents}).RenameComparison, Selectors: []string{"where"},
	})
}

func (d Declared) dashboardKind() *apply.Kind {
	boards := dashboard.Service{Coordinator: d.Coordinator}
	return apply.Define(v1.SettingKind{Name: "dashboard", Role: rbac.Operator}, apply.Store[dashboardSpec]{
		Read: byName(boards.Dashboards, func(b v1.Dashboard) (string, dashboardSpec) { return b.Name, dashboardSpec{b.Variables, b.Panels} }),
		Set: func(ctx context.Context, name string, b dashboardSpec) error {
			return errorOf(boards.PutDashboard(ctx, name, v1.DashboardRequest{Panels: b.Panels, Variables: b.Variables}))
		},
		Delete: boards.RemoveDashboard, Selectors: []string{"panels.*.where"},
	})
}

func (d Declared) groupKind() *apply.Kind {
	groups := d.groups
	return apply.Define(v1.SettingKind{Name: "group", Role: rbac.Operator}, apply.Store[groupSpec]{
		Read: groups.read, Set: groups.set, Review: groups.review, Rename: d.renameGroup, Renaming: groups.renaming,
		Delete: groups.remove, Holders: groups.readHolders, Selectors: []string{"where"},
	})
}

func (d Declared) connectorKind(direction v1.ConnectorDirection) *apply.Kind {
	connectors := d.services.Connectors
	return apply.Define(v1.SettingKind{
		Name: string(direction), Role: rbac.Admin, ReadRole: rbac.Admin, Secrets: fieldsWith[v1.ConnectorConfig]("writeOnly"),
	}, apply.Store[v1.ConnectorConfig]{
		Read: func(ctx context.Context) (map[string]v1.ConnectorConfig, error) {
			return connectors.Definitions(ctx, direction)
		},
		Set: func(ctx context.Context, name string, c v1.ConnectorConfig) error {
			return errorOf(connectors.Put(ctx, direction, name, c))
		},
		Delete: func(ctx context.Context, name string) error { return connectors.Delete(ctx, direction, name) },
		Rename: renameIn(string(direction) + "s"), Selectors: []string{"subject"},
		Harmless: []string{"topic", "stream", "subject", "domain", "filters", "compression", "from", "group", "mapping_topic", "password", "token"},
	})
}

func renameIn(kind string) func(ctx context.Context, from, to string) error {
	return func(ctx context.Context, from, to string) error { return settings.Rename(ctx, kind, from, to) }
}

func (d Declared) renameRule(ctx context.Context, from, to string) error {
	if err := settings.Rename(ctx, health.Settings, from, to); err != nil {
		return err
	}
	if err := notify.ExtendSilences(ctx, d.Documents, from, to); err != nil {
		return err
	}
	return d.AwaitChange(ctx, health.Settings)
}

func (d Declared) comparisons(ctx context.Context) (map[string]v1.PeerComparison, error) {
	current, err := detection.Parse(d.Documents.Texts(ctx, detection.Kind)[detection.Document])
	if err != nil {
		return nil, err
	}
	specs := map[string]v1.PeerComparison{}
	for name, c := range current.Peers {
		specs[name] = v1.PeerComparison(c)
	}
	return specs, nil
}

type dashboardSpec struct {
	Variables []string   `json:"variables,omitempty"`
	Panels    []v1.Panel `json:"panels"`
}

// retentionSpec has all rules, because they override each other.
type retentionSpec struct {
	Rules []v1.RetentionRule `json:"rules"`
}

func (d Declared) texts(kind string) func(context.Context) (map[string]string, error) {
	return func(ctx context.Context) (map[string]string, error) { return d.Documents.Texts(ctx, kind), nil }
}

func byName[E, T any](list func(context.Context) ([]E, error), split func(E) (string, T)) func(context.Context) (map[string]T, error) {
	return func(ctx context.Context) (map[string]T, error) {
		all, err := list(ctx)
		specs := map[string]T{}
		for _, element := range all {
			name, spec := split(element)
			specs[name] = spec
		}
		return specs, err
	}
}

// fieldsWith returns the JSON names of the fields that have a tag, so that a new secret field cannot be exported by omission.
func fieldsWith[T any](tag string) (names []string) {
	for f := range reflect.TypeFor[T]().Fields() {
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); f.Tag.Get(tag) != "" {
			names = append(names, name)
		}
	}
	return names
}

func single[T any](spec T, exists bool) map[string]T {
	if !exists {
		return nil
	}
	return map[string]T{apply.SingleName: spec}
}

func errorOf[T any](_ T, err error) error { return err }

func (d Declared) reviewPolicy(ctx context.Context, name, _, after string) (review apply.Review, _ error) {
	stored := d.Meta.State().Settings[policy.Kind].Texts
	wasNone, wasDry := policy.Open(stored)
	switch none, dry := policy.Open(d.Documents.Texts(ctx, policy.Kind)); {
	case !wasNone && !wasDry && (none || dry):
		review.Risk = "no policy would be enforced any more"
	case d.Broker.SuspendsPolicy(stored, name, after):
		review.Risk = "an enforced policy would become a dry run"
	}
	return review, nil
}

// setRule is SetRule without its queries of all devices, which unchanged rules do not need.
func (d Declared) setRule(ctx context.Context, name string, definition v1.RuleDefinition) error {
	r, err := d.Alerting.CompileCurrent(name, &definition)
	if err != nil {
		return err
	}
	if err := d.Alerting.ChangeRule(ctx, name, coordinator.ReplaceWith(r.Text)); err != nil || r.Within == 0 {
		return err
	}
	return settings.AfterCommit(ctx, func(ctx context.Context) error {
		survey, err := d.Alerting.SurveyRule(ctx, r)
		d.Alerting.SeedRule(ctx, r, survey.Devices) // the list of rules counts the devices that still lack a history
		return err
	})
}

func (d Declared) setRetention(ctx context.Context, _ string, spec retentionSpec) error {
	text := ""
	for i, rule := range spec.Rules {
		path := fmt.Sprint("spec.rules.", i)
		old, next, err := d.RetentionService.EditRetention(text, rule)
		switch {
		case rule.Keep == "":
			return apply.Invalid(path, "keep is missing: use a duration such as 30d, or forever")
		case err != nil:
			return apply.Invalid(path, "%v", err)
		case len(next) == len(old):
			return apply.Invalid(path, "an earlier rule has the same sensor and group")
		}
		text = next.Text()
	}
	return d.ChangeDocument(ctx, retention.Kind, retention.Kind, coordinator.ReplaceWith(text))
}

func (d Declared) reviewRetention(ctx context.Context, _ string, before, _ retentionSpec) (apply.Review, error) {
	old := retention.Rules{}
	for _, rule := range before.Rules {
		old[retention.Selector{Sensor: rule.Sensor, Group: rule.Group}], _ = retention.ParseKeep(rule.Keep) // it was stored
	}
	next, err := d.RetentionService.StoredRules(ctx)
	if err != nil || d.offline() || !old.ShortensAny(next) {
		return apply.Review{}, err
	}
	effect, err := d.RetentionService.RetentionEffect(ctx, old, next)
	if err != nil {
		return apply.Review{}, err
	}
	risk := fmt.Sprintf("a shorter retention permanently deletes readings (with the present groups, at least %d readings of %d devices at once)",
		effect.Readings, effect.Devices)
	return apply.Review{Risk: retention.WithWarnings(risk, effect.Warnings)}, nil
}
