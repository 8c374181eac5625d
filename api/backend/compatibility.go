package backend

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/api/internal/apply"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/auth"
	"github.com/sluice-iot/sluice/device/health"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/meaning"
)

func (d declared) compatibilityKind() *apply.Kind {
	return apply.Define(v1.SettingKind{Name: meaning.Kind, Role: auth.Operator, Single: true}, apply.Store[meaning.Set]{
		Read: func(ctx context.Context) (map[string]meaning.Set, error) {
			text := d.Documents.Texts(ctx, meaning.Kind)[meaning.Kind]
			set, err := meaning.Parse(text)
			return single(set, text != ""), err
		},
		Set:         d.setMeanings,
		Delete:      func(ctx context.Context, name string) error { return d.setMeanings(ctx, name, meaning.Set{}) },
		Review:      d.reviewMeanings,
		NeverPruned: true,
	})
}

func (d declared) setMeanings(ctx context.Context, _ string, set meaning.Set) error {
	if err := d.require(feature.StoredMeanings, "the compatibility setting"); err != nil {
		return err
	}
	return d.changeDocument(ctx, meaning.Kind, meaning.Kind, replace(set.Text()))
}

// reviewMeanings names the existing rules whose actions depend on a changed meaning.
func (d declared) reviewMeanings(ctx context.Context, _ string, before, after meaning.Set) (review apply.Review, _ error) {
	var affected []string
	texts := d.Documents.Base(ctx, health.Settings)
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		r := parseStored(texts, name)
		if !acts(r) {
			continue
		}
		if before.EvaluateFutureReadings != after.EvaluateFutureReadings || r.Version == 0 && before.ActOnEveryAlert != after.ActOnEveryAlert {
			affected = append(affected, name)
		}
	}
	if len(affected) > 0 {
		review.Risk = "these rules can begin or cease to act: " + strings.Join(affected, ", ")
	}
	return review, nil
}
