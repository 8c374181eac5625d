package kinds

import (
	"cmp"
	"context"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/features/apply"
	"github.com/sluice-iot/sluice/internal/features/tables"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/shard/device/keeping"
	"github.com/sluice-iot/sluice/store"
)

func (d Declared) tableKind() *apply.Kind {
	service := d.services.Tables
	return apply.Define(v1.SettingKind{
		Name: tables.Kind, Role: rbac.Admin, ReadRole: rbac.Admin, Secrets: fieldsWith[tables.Table]("writeOnly"),
	}, apply.Store[tables.Table]{
		Read: service.Read, Set: service.Set, Delete: service.Delete, Review: d.reviewTable,
		Selectors: []string{"devices"}, Harmless: fieldsWith[tables.Table]("json"), // only the secret itself names a server
	})
}

func (d Declared) reviewTable(ctx context.Context, _ string, before, after tables.Table) (review apply.Review, _ error) {
	if after.URL == "" || d.offline() {
		return review, nil
	}
	keep := func(t tables.Table) store.Keep {
		k, _ := keeping.ParseKeep(cmp.Or(t.Retention, "forever")) // the setting is valid
		return k
	}
	if before.URL != "" && keep(after) < keep(before) {
		review.Risk = "a shorter retention permanently deletes rows of the table"
	}
	if after.URL == before.URL || d.mode == apply.Blind {
		return review, nil
	}
	if err := tables.CheckConnection(ctx, after); err != nil {
		review.Warnings = []string{"its rows wait until the database is reachable: " + obs.OneLine(err.Error())}
	}
	return review, nil
}
