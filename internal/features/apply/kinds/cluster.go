package kinds

import (
	"context"
	"encoding/json"
	"maps"
	"net"
	"slices"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/control/endpoint"
	"github.com/sluice-iot/sluice/internal/control/fitness"
	"github.com/sluice-iot/sluice/internal/features/apply"
	"github.com/sluice-iot/sluice/internal/features/operations"
)

func (d Declared) endpointKind() *apply.Kind {
	store := singleDocument(d, endpoint.Kind, endpoint.Parse)
	set := store.Set
	store.Set = func(ctx context.Context, name string, e endpoint.Endpoint) error {
		for id, n := range d.Meta.State().Nodes {
			host, _, _ := net.SplitHostPort(n.Mux) // validated by that node
			if err := e.CheckNode(id, host); err != nil {
				return apply.Invalid("spec.host", "%v", err)
			}
		}
		return set(ctx, name, e)
	}
	store.Review = func(_ context.Context, _ string, before, after endpoint.Endpoint) (review apply.Review, _ error) {
		if before.Host != "" && before.Host != after.Host {
			review.Risk = "the certificates of new nodes would not be valid for " + before.Host
		}
		return review, nil
	}
	store.NeverPruned = true
	return apply.Define(v1.SettingKind{Name: endpoint.Kind, Role: rbac.Admin, Single: true}, store)
}

func (d Declared) fitnessKind() *apply.Kind {
	store := singleDocument(d, fitness.Kind, fitness.ParseOverride)
	store.Review = func(_ context.Context, _ string, _, after fitness.Override) (review apply.Review, _ error) {
		for _, id := range slices.Sorted(maps.Keys(after.Nodes)) {
			if err := operations.RegisteredNodes(d.Meta.State(), id); err != nil && !d.offline() {
				review.Warnings = append(review.Warnings, err.Error())
			}
		}
		return review, nil
	}
	return apply.Define(v1.SettingKind{Name: fitness.Kind, Role: rbac.Admin, Single: true}, store)
}

// singleDocument stores a spec as JSON under the name of its kind. It does not wait for the other nodes, which may be unfit
// or run a release without the kind.
func singleDocument[T any](d Declared, kind string, parse func(string) (T, error)) apply.Store[T] {
	return apply.Store[T]{
		Read: func(ctx context.Context) (map[string]T, error) {
			text := d.Documents.Texts(ctx, kind)[kind]
			spec, err := parse(text)
			return single(spec, text != ""), err
		},
		Set: func(ctx context.Context, _ string, spec T) error {
			text, err := json.Marshal(spec)
			if err != nil {
				return err
			}
			return coordinator.AsInvalid(d.Documents.Change(ctx, kind, kind, coordinator.ReplaceWith(string(text))))
		},
		Delete: func(ctx context.Context, _ string) error {
			return coordinator.AsInvalid(d.Documents.Change(ctx, kind, kind, coordinator.ReplaceWith("")))
		},
	}
}
