package kinds

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"sync"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/broker/restraint"
	"github.com/sluice-iot/sluice/internal/auth/policy"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/features/alerts/alertlog"
	"github.com/sluice-iot/sluice/internal/features/apply"
	"github.com/sluice-iot/sluice/internal/features/identity/provision"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/shard/device/health"
	"github.com/sluice-iot/sluice/shard/device/sensor"
)

// references are patterns of names by kind. * stands for any text.
type references map[string][]string

// referrers return the references of a spec, by kind.
var referrers = map[string]func(json.RawMessage) references{
	"rule": func(spec json.RawMessage) references {
		return references{"group": groupsIn(decodeSpec[v1.RuleDefinition](spec).Devices)}
	},
	"peers": func(spec json.RawMessage) references {
		return references{"group": groupsIn(decodeSpec[v1.PeerComparison](spec).Where)}
	},
	"sensor": func(spec json.RawMessage) references {
		return references{"group": groupsIn(decodeSpec[sensor.Declaration](spec).Devices)}
	},
	"policy": func(spec json.RawMessage) references {
		return references{"group": policy.Groups(decodeSpec[string](spec))}
	},
	"receiver": func(spec json.RawMessage) references {
		match := decodeSpec[v1.ReceiverRequest](spec).Match
		for _, cause := range match.Causes {
			if rule, ok := strings.CutPrefix(cause, anomalies.RulePrefix); ok {
				match.Rules = append(match.Rules, rule)
			}
		}
		return references{"group": match.Groups, "rule": match.Rules}
	},
	"template": func(spec json.RawMessage) references {
		t, err := provision.ParseTemplate(decodeSpec[string](spec))
		if err != nil {
			return nil
		}
		return references{"policy": t.PolicyNames()}
	},
	"retention": func(spec json.RawMessage) references {
		var groups []string
		for _, rule := range decodeSpec[retentionSpec](spec).Rules {
			if rule.Group != "" {
				groups = append(groups, rule.Group)
			}
		}
		return references{"group": groups}
	},
	restraint.LimitKind: func(spec json.RawMessage) references {
		if group := decodeSpec[restraint.Limit](spec).Group; group != "" {
			return references{"group": {group}}
		}
		return nil
	},
	"dashboard": func(spec json.RawMessage) references {
		var groups []string
		for _, panel := range decodeSpec[dashboardSpec](spec).Panels {
			groups = append(groups, groupsIn(panel.Where)...)
		}
		isVariable := func(name string) bool { return strings.Contains(name, "$") }
		return references{"group": slices.DeleteFunc(groups, isVariable)}
	},
}

func groupsIn(selector string) []string {
	e, err := filter.ParseSelector(selector)
	if err != nil || selector == "" {
		return nil
	}
	return e.Groups()
}

// targets are the names that references can resolve to.
type targets struct {
	names   references
	removed references
	// census returns the groups that have members now. It reads all devices.
	census func() (v1.GroupList, error)
}

func (r *reviewer) targets(ctx context.Context) *targets {
	t := &targets{removed: references{}, names: references{
		"rule":   slices.Collect(maps.Keys(r.Documents.Texts(ctx, health.Settings))),
		"policy": slices.Collect(maps.Keys(r.Documents.Texts(ctx, policy.Kind))),
		"group":  slices.Collect(maps.Keys(r.groups.edited)),
	}}
	for _, text := range r.Documents.Texts(ctx, provision.TemplatesKind) {
		if template, err := provision.ParseTemplate(text); err == nil {
			t.names["group"] = append(t.names["group"], template.GroupNames()...)
		}
	}
	for _, s := range r.request.Settings {
		if s.Kind == "group" && r.offline() { // its filter may match devices
			t.names["group"] = append(t.names["group"], s.Name)
		}
	}
	for _, c := range r.changes {
		if c.After == nil || c.OldName != c.Name {
			t.removed[c.Kind] = append(t.removed[c.Kind], c.OldName)
		}
	}
	t.census = sync.OnceValues(func() (v1.GroupList, error) {
		if r.offline() {
			return v1.GroupList{}, nil
		}
		return r.Fleet.Groups(ctx)
	})
	return t
}

func (refs references) match(kind, pattern string) bool {
	return slices.ContainsFunc(refs[kind], func(name string) bool { return filter.Like(pattern, name) })
}

func (t *targets) exists(kind, pattern string) (bool, error) {
	if found := pattern == "*" || t.names.match(kind, pattern); found || kind != "group" {
		return found, nil
	}
	list, err := t.census()
	return slices.ContainsFunc(list.Groups, func(g v1.Group) bool {
		return filter.Like(pattern, g.Name) && !slices.Contains(t.removed[kind], g.Name)
	}), err
}

// reviewReferences checks the references of the request's settings, and those of all others to what it removes.
func (r *reviewer) reviewReferences(ctx context.Context) error {
	t := r.targets(ctx)
	requested := map[v1.SettingID]bool{}
	requestedKinds := map[string]bool{}
	for _, s := range r.request.Settings {
		requested[v1.SettingID{Kind: s.Kind, Name: cmp.Or(s.Name, apply.SingleName)}] = true
		requestedKinds[s.Kind] = true
	}
	kinds := r.kinds()
	for _, kind := range slices.Sorted(maps.Keys(referrers)) {
		if !requestedKinds[kind] && len(t.removed) == 0 {
			continue
		}
		specs, err := kinds.Specs(ctx, kind)
		if err != nil {
			return err
		}
		for _, name := range slices.Sorted(maps.Keys(specs)) {
			id := v1.SettingID{Kind: kind, Name: name}
			refs := referrers[kind](specs[name])
			r.checkReferences(t, id, refs, requested[id])
			r.checkRoute(id, refs["rule"])
		}
	}
	return nil
}

func (r *reviewer) checkReferences(t *targets, id v1.SettingID, refs references, requested bool) {
	for _, kind := range slices.Sorted(maps.Keys(refs)) {
		for _, pattern := range coordinator.Union(refs[kind]) {
			removed := t.removed.match(kind, pattern)
			if !requested && !removed {
				continue
			}
			exists, err := t.exists(kind, pattern)
			if err != nil {
				r.add(id, v1.EffectNote, 0, false, "its reference to %s %q could not be checked: %v", kind, pattern, err)
			} else if !exists {
				stopsProvisioning := removed && kind == "policy"
				r.add(id, v1.EffectMissingReference, 0, stopsProvisioning, "it refers to %s %q, which is missing from the resulting settings", kind, pattern)
				r.effects[len(r.effects)-1].Missing = &v1.SettingID{Kind: kind, Name: pattern}
			}
		}
	}
}

// checkRoute finds the renamed rules whose alerts would no longer reach a receiver.
func (r *reviewer) checkRoute(receiver v1.SettingID, patterns []string) {
	for i := 0; len(patterns) > 0 && i < len(r.changes); i++ {
		if c := &r.changes[i]; c.Kind == "rule" && alertlog.Selects(patterns, c.OldName) && !alertlog.Selects(patterns, c.Name) {
			r.add(receiver, v1.EffectRecordsDropped, 0, true, "it gets no further alerts of rule %s, whose new name %s is not in its match", c.OldName, c.Name)
		}
	}
}
