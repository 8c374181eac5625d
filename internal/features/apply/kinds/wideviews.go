package kinds

import (
	"context"
	"encoding/json"
	"fmt"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/features/apply"
	"github.com/sluice-iot/sluice/internal/features/retention"
	"github.com/sluice-iot/sluice/internal/features/views"
)

func (d Declared) viewKind() *apply.Kind {
	return apply.Define(v1.SettingKind{Name: views.Kind, Role: rbac.Admin}, apply.Store[views.View]{
		Read: func(ctx context.Context) (map[string]views.View, error) {
			return views.Decode(d.Documents.Texts(ctx, views.Kind))
		},
		Set: d.declareView, Review: d.reviewView, Selectors: []string{"devices"},
		Delete: func(ctx context.Context, name string) error {
			return d.RemoveDocument(ctx, views.Kind, "view", name)
		},
	})
}

func (d Declared) declareView(ctx context.Context, name string, view views.View) error {
	if err := views.CheckName(name); err != nil {
		return apply.Invalid("name", "%v", err)
	}
	if err := view.Validate(); err != nil {
		return apply.Invalid("spec", "%v", err)
	}
	text, err := json.Marshal(view)
	if err != nil {
		return fmt.Errorf("encode the view: %w", err)
	}
	return d.ChangeDocument(ctx, views.Kind, name, coordinator.ReplaceWith(string(text)))
}

// reviewView names the objects of users that keep the database from following a change.
func (d Declared) reviewView(ctx context.Context, name string, before, after views.View) (review apply.Review, _ error) {
	exists := len(after.Columns) > 0
	if d.offline() || d.Database == nil {
		if exists && !d.offline() {
			review.Warnings = []string{"it has no effect until the cluster has a database"}
		}
		return review, nil
	}
	ctx, cancel := context.WithTimeout(ctx, retention.PreviewTimeout)
	defer cancel()
	switch taken, dependents, err := d.Database.ViewDependents(ctx, name); {
	case err != nil:
		review.Warnings = []string{fmt.Sprintf("the objects in the database could not be checked: %v", err)}
	case taken && exists:
		review.Warnings = []string{"the database has another object of this name, so the view is not created until that is renamed"}
	case len(dependents) > 0 && !taken && !after.Appends(before):
		review.Risk = "the database cannot replace or drop the view while these views depend on it: " + someOf(dependents)
	}
	return review, nil
}
