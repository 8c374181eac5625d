package clients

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
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/features/identity/devices"
	"github.com/sluice-iot/sluice/telemetry"
)

// refusals of a client, or of all, as far as a node knows.
var refusals = noderpc.Method[string, []policy.Refusal]{Name: "refusals", Bulk: true}

// Policies lists the documents by name.
func (b *Service) Policies(ctx context.Context) ([]v1.Policy, error) {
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

// PutPolicy replaces one, and returns when every node that can be reached follows it. ErrInvalid says what is
// wrong with it.
func (b *Service) PutPolicy(ctx context.Context, name, text string) error {
	if b.SuspendsPolicy(b.Documents.Texts(ctx, policy.Kind), name, text) {
		return fmt.Errorf("policy %s is enforced, and a dry run would end that: try the new rules under another name, or remove the policy first: %w", name, v1.ErrConflict)
	}
	return b.StorePolicy(ctx, name, text)
}

// SuspendsPolicy reports whether a text would replace an enforced policy with a dry run.
func (b *Service) SuspendsPolicy(texts map[string]string, name, text string) bool {
	if texts[name] == "" || text == "" || !b.enforces(texts, name) {
		return false
	}
	next := maps.Clone(texts)
	next[name] = text
	return !b.enforces(next, name)
}

func (b *Service) enforces(texts map[string]string, name string) bool {
	if !policy.Auto(texts[name]) {
		_, dry := policy.Describe(texts[name])
		return !dry
	}
	_, allDry := policy.Open(texts)
	return !allDry || b.Login.Mode() == devices.Required
}

// StorePolicy creates or replaces a policy.
func (b *Service) StorePolicy(ctx context.Context, name, text string) error {
	if !telemetry.ValidDeviceID(name) {
		return fmt.Errorf("invalid policy name %q: use letters, digits and . _ : @ = ~ -: %w", name, v1.ErrInvalid)
	}
	return b.ChangeDocument(ctx, policy.Kind, name, coordinator.ReplaceWith(text))
}

// RemovePolicy does the same without it; ErrNotFound when there is none.
func (b *Service) RemovePolicy(ctx context.Context, name string) error {
	return b.RemoveDocument(ctx, policy.Kind, "policy", name)
}

// Explain says whether a client may do something, and why.
func (b *Service) Explain(ctx context.Context, who auth.Client, action auth.Action, topic string) (rbac.Explanation, error) {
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
	return b.Authorizer.Explain(&subject, action, topic), nil
}

// Refusals are the last ones of a client, or of all for "", the latest first.
func (b *Service) Refusals(ctx context.Context, client string) (out []v1.Refusal, err error) {
	ctx, cancel := context.WithTimeout(ctx, coordinator.ConnectionsTimeout)
	defer cancel()
	for _, part := range refusals.AskAll(ctx, b.Nodes, b.Reachable(), client) {
		for _, r := range part.Value {
			out = append(out, v1.Refusal{Client: r.Client, Identity: r.Identity, Action: r.Action, Topic: r.Topic, DryRun: r.DryRun,
				Rule: r.Rule, Missing: r.Missing, Count: r.Count, Last: v1.Time(r.Last)})
		}
	}
	slices.SortFunc(out, func(x, y v1.Refusal) int { return int(y.Last - x.Last) })
	return out, nil
}
