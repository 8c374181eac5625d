package fleet

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/telemetry"
)

// Reviewer returns the warnings for a change that takes rules, receivers or access away from devices.
type Reviewer interface {
	PreviewMembers(ctx context.Context, group string, ids []string, member bool) ([]string, error)
	PreviewAttributes(ctx context.Context, device string, before, after map[string]string) []string
}

type routes struct {
	*httpapi.Server
	service   *Service
	review    Reviewer
	listeners func() v1.Listeners // the addresses for devices
}

// AddRoutes adds the routes of devices, their attributes, groups and states to a server.
func AddRoutes(server *httpapi.Server, service *Service, review Reviewer, listeners func() v1.Listeners) {
	s := &routes{Server: server, service: service, review: review, listeners: listeners}
	s.listRoutes()
	s.fleetRoutes()
	s.attributeRoutes()
	s.deletionRoutes()
	s.deviceTagRoutes()
	s.connectionRoute()

	s.Admit(httpapi.Reading(httpapi.ByPath), "GET", httpapi.DevicePath, httpapi.DevicePath+"/attributes", httpapi.DevicePath+"/health", httpapi.DevicePath+"/connection")
	s.Admit(httpapi.Reading(httpapi.ByWhere), "GET", "/api/v1/devices", "/api/v1/device-count", "/api/v1/health")
	s.Admit(httpapi.Reading(httpapi.ByHandler), "GET", "/api/v1/groups")
	s.Admit(httpapi.Managing(httpapi.ByPath), "PUT PATCH", httpapi.DevicePath+"/attributes")
	s.Admit(httpapi.Managing(httpapi.ByPath), "PUT", httpapi.DevicePath+"/state")
	s.Admit(httpapi.Managing(httpapi.ByHandler), "POST", "/api/v1/device-states")

	httpapi.AuditFields(server, memberDetails)
	httpapi.AuditFields(server, stateDetails)
	httpapi.AuditFields(server, func(r *v1.StatesRequest) map[string]string {
		details := memberDetails(&v1.MembersRequest{Devices: r.Devices})
		maps.Copy(details, stateDetails(&r.StateRequest))
		return details
	})
}

// idsBodyBytesMax has room for DevicesMax of the longest ids.
const idsBodyBytesMax = 256 << 10

// checkedIDs are the devices of a body, each once.
func checkedIDs(ids []string) ([]string, error) {
	if len(ids) == 0 || len(ids) > v1.DevicesMax {
		return nil, httpapi.Invalidf("devices lists %d ids: use 1 to %d per request", len(ids), v1.DevicesMax)
	}
	for _, id := range ids {
		if !telemetry.ValidDeviceID(id) {
			return nil, httpapi.Invalidf("invalid device id %.140q in devices: %s", id, httpapi.DeviceRule)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(ids))), nil
}

func (s *routes) fleetRoutes() {
	f := s.service
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "groups", Method: http.MethodGet, Path: "/api/v1/groups", Summary: "List groups with device counts by state", DefaultStatus: http.StatusOK,
		Description: `A group is an entry in the fleet.group attribute and exists while it has members. GET /api/v1/health?where=group="NAME" lists the members.`,
	}, func(ctx context.Context, _ *httpapi.Params) (v1.GroupList, error) {
		release, err := s.AcquireRead(ctx)
		if err != nil {
			return v1.GroupList{}, err
		}
		defer release()
		list, err := listGroups(ctx, f)
		list.Groups = httpapi.NotNil(list.Groups)
		return list, err
	})
	s.membersRoute("add", "Add devices to a group, creating unknown devices", true)
	s.membersRoute("remove", "Remove devices from a group", false)
	s.historyRoute("grant-history", "Let the tokens of a group read the data that members had before they joined it", f.GrantHistory)
	s.historyRoute("revoke-history", "End the access of the tokens of a group to the periods of devices that have left it", f.RevokeHistory)
	s.stateRoutes(f)
	s.healthRoutes(f)
	s.countRoute(f)
	s.sensorRoutes(f)
}

func (s *routes) membersRoute(verb, summary string, member bool) {
	httpapi.ReceiveAt(s.Server, rbac.Operator, huma.Operation{
		OperationID: verb + "-members", Method: http.MethodPost, Path: "/api/v1/groups/{name}/" + verb, Summary: summary,
		Description: "Other groups and attributes are unchanged. A failed request may be partly applied; it is safe to retry.",
		Parameters:  []*huma.Param{httpapi.PathParam("name", "group name")}, MaxBodyBytes: idsBodyBytesMax,
	}, func(ctx context.Context, p *httpapi.Params, req *v1.MembersRequest) (v1.FleetChange, error) {
		if err := telemetry.CheckGroup(p.Path("name")); err != nil && member { // what has come in as an attribute can be taken out
			return v1.FleetChange{}, httpapi.Invalidf("%v", err)
		}
		ids, err := checkedIDs(req.Devices)
		if err != nil {
			return v1.FleetChange{}, err
		}
		return s.regroup(ctx, p.Path("name"), ids, member)
	})
}

func (s *routes) stateRoutes(f *Service) {
	const meaning = "A suspended device cannot log in and raises no anomalies; messages for it stay queued. A retired device also loses its session and cannot be targeted. Readings are kept."
	httpapi.ReceiveAt(s.Server, rbac.Operator, huma.Operation{
		OperationID: "set-state", Method: http.MethodPut, Path: "/api/v1/devices/{id}/state", Summary: "Suspend, retire or reactivate a device",
		Description: meaning, Parameters: []*huma.Param{httpapi.PathParam("id", "device")},
	}, func(ctx context.Context, p *httpapi.Params, req *v1.StateRequest) (v1.DeviceHealth, error) {
		id := p.PathDevice()
		if err := p.Err(); err != nil {
			return v1.DeviceHealth{}, err
		}
		if _, err := s.setState(ctx, v1.StatesRequest{StateRequest: *req, Devices: []string{id}}); err != nil {
			return v1.DeviceHealth{}, err
		}
		return healthOf(ctx, f, id)
	})
	httpapi.Receive(s.Server, rbac.Operator, huma.Operation{
		OperationID: "set-states", Method: http.MethodPost, Path: "/api/v1/device-states", Summary: "Suspend, retire or reactivate multiple devices",
		Description: meaning + " A failed request may be partly applied; it is safe to retry.", DefaultStatus: http.StatusOK, MaxBodyBytes: idsBodyBytesMax,
	}, func(ctx context.Context, req *v1.StatesRequest) (v1.FleetChange, error) {
		ids, err := checkedIDs(req.Devices)
		if err != nil {
			return v1.FleetChange{}, err
		}
		return s.setState(ctx, v1.StatesRequest{StateRequest: req.StateRequest, Devices: ids})
	})
}

func (s *routes) setState(ctx context.Context, req v1.StatesRequest) (v1.FleetChange, error) {
	if err := s.checkStates(ctx, httpapi.GroupScopeOf(ctx), &req); err != nil {
		return v1.FleetChange{}, err
	}
	return s.service.SetState(ctx, req)
}

// regroup is Fleet.Regroup with warnings.
func (s *routes) regroup(ctx context.Context, group string, ids []string, member bool) (v1.FleetChange, error) {
	limited, cancel := context.WithTimeout(ctx, httpapi.PreviewTimeout)
	defer cancel()
	warnings, failed := s.review.PreviewMembers(limited, group, ids, member)
	change, err := s.service.Regroup(ctx, group, ids, member)
	if err == nil {
		httpapi.SendWarnings(ctx, warnings, failed)
	}
	return change, err
}

func memberDetails(r *v1.MembersRequest) map[string]string {
	return map[string]string{"count": strconv.Itoa(len(r.Devices)), "devices": strings.Join(r.Devices, " ")}
}

func stateDetails(r *v1.StateRequest) map[string]string {
	return map[string]string{"state": r.State, "reason": r.Reason}
}
