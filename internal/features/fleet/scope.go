package fleet

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/shard/device/lifecycle"
	"github.com/sluice-iot/sluice/telemetry"
)

// confinePut refuses a change to the attributes on which rights depend, and makes the write conditional on the compared
// revision. g may be nil.
func (s *routes) confinePut(ctx context.Context, g *httpapi.GroupScope, put *AttributesPut) error {
	if g == nil {
		return nil
	}
	current, err := s.service.Attributes(ctx, put.Device)
	if err != nil {
		return err
	}
	if put.Match.Given && !put.Match.Any && !slices.Contains(put.Match.Revisions, current.Revision) {
		put.Match.Revisions = nil // it fails, unless it repeats a request that has succeeded
		return nil
	}
	if !maps.Equal(fleetAttributes(current.Attributes), fleetAttributes(put.Attributes)) {
		return httpapi.Problemf(http.StatusForbidden, "with access that is limited to device groups, the attributes that begin with %s must stay as they are", telemetry.FleetPrefix)
	}
	put.Match = httpapi.EntityTags{Given: true, Revisions: []uint64{current.Revision}}
	return nil
}

func fleetAttributes(all map[string]string) map[string]string {
	some := maps.Clone(all)
	maps.DeleteFunc(some, func(key, _ string) bool { return !strings.HasPrefix(key, telemetry.FleetPrefix) })
	return some
}

// checkStates lets callers with groups suspend and activate their devices. Retirement discards sessions, commands and jobs, so
// they can neither begin nor end it. g may be nil.
func (s *routes) checkStates(ctx context.Context, g *httpapi.GroupScope, req *v1.StatesRequest) error {
	if g == nil {
		return nil
	}
	if err := g.Require(ctx, req.Devices...); err != nil {
		return err
	}
	found, err := s.service.Health(ctx, DeviceQuery{IDs: req.Devices})
	if err != nil {
		return err
	}
	retired := lifecycle.Retired.String()
	if req.State == retired || slices.ContainsFunc(found, func(d v1.DeviceHealth) bool { return d.State == retired }) {
		return httpapi.Problemf(http.StatusForbidden, "with access that is limited to device groups, you cannot retire a device or change a retired one")
	}
	return nil
}

// listGroups returns the groups of the caller. They may overlap, so the totals are counted separately.
func listGroups(ctx context.Context, f *Service) (v1.GroupList, error) {
	all, err := f.Groups(ctx)
	g := httpapi.GroupScopeOf(ctx)
	if g == nil || err != nil {
		return all, err
	}
	own := v1.GroupList{Groups: slices.DeleteFunc(all.Groups, func(x v1.Group) bool { return !slices.Contains(g.Names, x.Name) })}
	totals := map[string]*int{"made": &own.All.Made, "active": &own.All.Active, "suspended": &own.All.Suspended, "retired": &own.All.Retired}
	for state, total := range totals {
		q := DeviceQuery{Where: fmt.Sprintf("%s and state = %q", g.Where(), state), Registered: true}
		if *total, err = f.CountDevices(ctx, q); err != nil {
			return v1.GroupList{}, err
		}
	}
	return own, nil
}
