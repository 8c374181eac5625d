package kinds

import (
	"context"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/features/apply"
	"github.com/sluice-iot/sluice/internal/features/retention/cleanup"
)

func (d Declared) cleanupKind() *apply.Kind {
	store := singleDocument(d, cleanup.Kind, cleanup.Parse)
	store.Review = d.reviewCleanup
	return apply.Define(v1.SettingKind{Name: cleanup.Kind, Role: rbac.Admin, Single: true}, store)
}

func (d Declared) reviewCleanup(_ context.Context, _ string, before, after cleanup.Setting) (review apply.Review, _ error) {
	old, _ := before.Limits() // both have been validated
	next, _ := after.Limits()
	shortens := func(old, next time.Duration) bool { return next > 0 && (old == 0 || next < old) }
	var risks []string
	if shortens(old.WaitingExecutions, next.WaitingExecutions) {
		risks = append(risks, "job executions that have been queued for "+after.WaitingExecutions+" are canceled")
	}
	if shortens(old.SilentDevices, next.SilentDevices) {
		risks = append(risks, "devices without readings, credentials or a shadow lose their attributes, groups and retained messages after "+
			after.SilentDevices+" of silence")
	}
	if !d.offline() {
		review.Risk = strings.Join(risks, ", and ")
	}
	return review, nil
}
