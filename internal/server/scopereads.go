package server

import (
	"context"
	"fmt"
	"slices"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/features/alerts/history"
	"github.com/sluice-iot/sluice/store/alertquery"
)

// scopedAlerts adds the groups of the caller to every query.
type scopedAlerts struct{ all Alerts }

func (a scopedAlerts) List(ctx context.Context, q alertquery.Query) (history.Result, error) {
	q.Scope = groupNames(ctx)
	return a.all.List(ctx, q)
}

func (a scopedAlerts) Summary(ctx context.Context, q alertquery.Query) (v1.AlertSummary, error) {
	q.Scope = groupNames(ctx)
	return a.all.Summary(ctx, q)
}

func (a scopedAlerts) Acknowledge(ctx context.Context, q alertquery.Query, user string) (int, []string, error) {
	q.Scope = groupNames(ctx)
	return a.all.Acknowledge(ctx, q, user)
}

// listGroups returns the groups of the caller. They may overlap, so the totals are counted separately.
func listGroups(ctx context.Context, f Fleet) (v1.GroupList, error) {
	all, err := f.Groups(ctx)
	g := groupsOf(ctx)
	if g == nil || err != nil {
		return all, err
	}
	own := v1.GroupList{Groups: slices.DeleteFunc(all.Groups, func(x v1.Group) bool { return !slices.Contains(g.names, x.Name) })}
	totals := map[string]*int{"made": &own.All.Made, "active": &own.All.Active, "suspended": &own.All.Suspended, "retired": &own.All.Retired}
	for state, total := range totals {
		q := DeviceQuery{Where: fmt.Sprintf("%s and state = %q", g.where(), state), Registered: true}
		if *total, err = f.CountDevices(ctx, q); err != nil {
			return v1.GroupList{}, err
		}
	}
	return own, nil
}
