package backend

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/sluice-iot/sluice/api/internal/apply"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/auth"
	"github.com/sluice-iot/sluice/internal/query/wideview"
)

func (d declared) viewKind() *apply.Kind {
	return apply.Define(v1.SettingKind{Name: wideview.Kind, Role: auth.Admin}, apply.Store[wideview.View]{
		Read: func(ctx context.Context) (map[string]wideview.View, error) {
			return wideview.Decode(d.Documents.Texts(ctx, wideview.Kind))
		},
		Set: d.declareView, Review: d.reviewView, Selectors: []string{"devices"},
		Delete: func(ctx context.Context, name string) error {
			return d.removeDocument(ctx, wideview.Kind, "view", name)
		},
	})
}

func (d declared) declareView(ctx context.Context, name string, view wideview.View) error {
	if err := wideview.CheckName(name); err != nil {
		return apply.Invalid("name", "%v", err)
	}
	if err := view.Validate(); err != nil {
		return apply.Invalid("spec", "%v", err)
	}
	text, err := json.Marshal(view)
	if err != nil {
		return fmt.Errorf("encode the view: %w", err)
	}
	return d.changeDocument(ctx, wideview.Kind, name, replace(string(text)))
}

// reviewView names the objects of users that keep the database from following a change.
func (d declared) reviewView(ctx context.Context, name string, before, after wideview.View) (review apply.Review, _ error) {
	exists := len(after.Columns) > 0
	if d.offline() || d.Database == nil {
		if exists && !d.offline() {
			review.Warnings = []string{"it has no effect until the cluster has a database"}
		}
		return review, nil
	}
	ctx, cancel := context.WithTimeout(ctx, previewTime)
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
