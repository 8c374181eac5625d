package server

import (
	"context"
	"maps"
	"math"
	"net/http"
	"reflect"
	"slices"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/shard/device/lifecycle"
	"github.com/sluice-iot/sluice/telemetry"
)

// quarantined lists the messages of the devices that a request may access.
func (s *Server) quarantined(ctx context.Context, q QuarantineQuery) ([]v1.Quarantined, error) {
	g := groupsOf(ctx)
	if g == nil {
		return s.backend.Quarantine.Quarantined(ctx, q)
	}
	limit := q.Limit
	q.Limit = math.MaxInt // the quarantine is bounded, and the backend reads all of it anyway
	all, err := s.backend.Quarantine.Quarantined(ctx, q)
	if err != nil {
		return nil, err
	}
	devices := make([]string, len(all))
	for i := range all {
		devices[i] = all[i].Device
	}
	if _, err := g.outsider(ctx, devices); err != nil {
		return nil, err
	}
	own := slices.DeleteFunc(all, func(m v1.Quarantined) bool { return !g.members[m.Device] })
	return own[:min(limit, len(own))], nil
}

// confinePut refuses a change to the attributes on which rights depend, and makes the write conditional on the compared
// revision. g may be nil.
func (g *groupScope) confinePut(ctx context.Context, put *AttributesPut) error {
	if g == nil {
		return nil
	}
	current, err := g.server.backend.Attributes.Attributes(ctx, put.Device)
	if err != nil {
		return err
	}
	if put.Match.Given && !put.Match.Any && !slices.Contains(put.Match.Revisions, current.Revision) {
		put.Match.Revisions = nil // it fails, unless it repeats a request that has succeeded
		return nil
	}
	if !maps.Equal(fleetAttributes(current.Attributes), fleetAttributes(put.Attributes)) {
		return newProblem(http.StatusForbidden, "with access that is limited to device groups, the attributes that begin with %s must stay as they are", telemetry.FleetPrefix)
	}
	put.Match = EntityTags{Given: true, Revisions: []uint64{current.Revision}}
	return nil
}

func fleetAttributes(all map[string]string) map[string]string {
	some := maps.Clone(all)
	maps.DeleteFunc(some, func(key, _ string) bool { return !strings.HasPrefix(key, telemetry.FleetPrefix) })
	return some
}

// checkRegistrations admits only credentials whose secret the caller must have. A certificate is public, so registering that of
// another team's device would bring that device's messages to this team. g may be nil.
func (g *groupScope) checkRegistrations(ctx context.Context, list []v1.Registration) error {
	if g == nil {
		return nil
	}
	devices := make([]string, len(list))
	for i, r := range list {
		devices[i] = r.Device
		permitted := v1.Registration{
			Device: r.Device, Request: r.Request, Token: r.Token, Password: r.Password, PublicKey: r.PublicKey, SharedKey: r.SharedKey,
			Expires: r.Expires, Note: r.Note,
		}
		if !reflect.DeepEqual(r, permitted) {
			return newProblem(http.StatusForbidden, "with access that is limited to device groups, register a token, password, key or certificate request")
		}
	}
	return g.require(ctx, devices...)
}

// checkStates lets callers with groups suspend and activate their devices. Retirement discards sessions, commands and jobs, so
// they can neither begin nor end it. g may be nil.
func (g *groupScope) checkStates(ctx context.Context, req *v1.StatesRequest) error {
	if g == nil {
		return nil
	}
	if err := g.require(ctx, req.Devices...); err != nil {
		return err
	}
	found, err := g.server.backend.Fleet.Health(ctx, DeviceQuery{IDs: req.Devices})
	if err != nil {
		return err
	}
	retired := lifecycle.Retired.String()
	if req.State == retired || slices.ContainsFunc(found, func(d v1.DeviceHealth) bool { return d.State == retired }) {
		return newProblem(http.StatusForbidden, "with access that is limited to device groups, you cannot retire a device or change a retired one")
	}
	return nil
}
