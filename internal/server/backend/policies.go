package backend

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/auth/policy"
	"github.com/sluice-iot/sluice/internal/features/identity/devices"
	"github.com/sluice-iot/sluice/telemetry"
)

// refusals of a client, or of all, as far as a node knows.
var refusals = noderpc.Method[string, []policy.Refusal]{Name: "refusals", Bulk: true}

// Policies implements api.Policies.
func (b *Backend) Policies(ctx context.Context) ([]v1.Policy, error) {
	texts := b.Documents.Texts(ctx, policy.Kind)
	out := make([]v1.Policy, 0, len(texts))
	_, allDry := policy.Open(texts)
	allDry = allDry && b.Login.Mode() != devices.Required
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		rules, dry := policy.Describe(texts[name])
		dry = dry && (allDry || !policy.Auto(texts[name]))
		out = append(out, v1.Policy{Name: name, Rules: rules, DryRun: dry, Text: texts[name]})
	}
	return out, nil
}

// PutPolicy implements api.Policies.
func (b *Backend) PutPolicy(ctx context.Context, name, text string) error {
	if b.suspendsPolicy(b.Documents.Texts(ctx, policy.Kind), name, text) {
		return fmt.Errorf("policy %s is enforced, and a dry run would end that: try the new rules under another name, or remove the policy first: %w", name, v1.ErrConflict)
	}
	return b.storePolicy(ctx, name, text)
}

// suspendsPolicy reports whether a text would replace an enforced policy with a dry run.
func (b *Backend) suspendsPolicy(texts map[string]string, name, text string) bool {
	if texts[name] == "" || text == "" || !b.enforces(texts, name) {
		return false
	}
	next := maps.Clone(texts)
	next[name] = text
	return !b.enforces(next, name)
}

func (b *Backend) enforces(texts map[string]string, name string) bool {
	if !policy.Auto(texts[name]) {
		_, dry := policy.Describe(texts[name])
		return !dry
	}
	_, allDry := policy.Open(texts)
	return !allDry || b.Login.Mode() == devices.Required
}

func (b *Backend) storePolicy(ctx context.Context, name, text string) error {
	if !telemetry.ValidDeviceID(name) {
		return fmt.Errorf("invalid policy name %q: use letters, digits and . _ : @ = ~ -: %w", name, v1.ErrInvalid)
	}
	return b.changeDocument(ctx, policy.Kind, name, replace(text))
}

// RemovePolicy implements api.Policies.
func (b *Backend) RemovePolicy(ctx context.Context, name string) error {
	return b.removeDocument(ctx, policy.Kind, "policy", name)
}

// Explain implements api.Policies.
func (b *Backend) Explain(ctx context.Context, who auth.Client, action auth.Action, topic string) (rbac.Explanation, error) {
	subject := policy.Subject{Client: who, Fleet: map[string]string{}}
	if who.Device != "" {
		a, err := b.Shards.Attributes(ctx, who.Device)
		if err != nil && !errors.Is(err, v1.ErrNotFound) {
			return rbac.Explanation{}, err
		}
		for _, x := range a.Attributes {
			if strings.HasPrefix(x.Key, telemetry.FleetPrefix) {
				subject.Fleet[x.Key] = x.Value
			}
		}
	}
	return b.Deps.Policies.Explain(&subject, action, topic), nil
}

// Refusals implements api.Policies.
func (b *Backend) Refusals(ctx context.Context, client string) (out []v1.Refusal, err error) {
	ctx, cancel := context.WithTimeout(ctx, connectionsMax)
	defer cancel()
	for _, part := range refusals.AskAll(ctx, b.Nodes, b.reachable(), client) {
		for _, r := range part.Value {
			out = append(out, v1.Refusal{Client: r.Client, Identity: r.Identity, Action: r.Action, Topic: r.Topic, DryRun: r.DryRun,
				Rule: r.Rule, Missing: r.Missing, Count: r.Count, Last: v1.Time(r.Last)})
		}
	}
	slices.SortFunc(out, func(x, y v1.Refusal) int { return int(y.Last - x.Last) })
	return out, nil
}
