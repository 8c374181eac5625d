package server

import (
	"context"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/telemetry"
)

// Fleet has the groups, states and health of devices.
type Fleet interface {
	// Groups counts the devices, and lists the groups by name.
	Groups(context.Context) (v1.GroupList, error)
	// Regroup puts devices into a group, making those that are not known, or takes them out. After an error some may be done; a repeat is
	// harmless.
	Regroup(ctx context.Context, group string, devices []string, member bool) (v1.FleetChange, error)
	// SetState does the same with their state.
	SetState(context.Context, v1.StatesRequest) (v1.FleetChange, error)
	// Health is Reader.Devices, with those that have nothing but credentials. IDs count without Latest.
	Health(context.Context, DeviceQuery) ([]v1.DeviceHealth, error)
	// CountDevices is the number of those that Reader.Devices lists for Where, Search and Registered.
	CountDevices(context.Context, DeviceQuery) (int, error)
	// ListRules lists all rules by name.
	ListRules(context.Context) ([]v1.Rule, error)
	// RuleDefinitions is ListRules without the state, for which every shard examines its devices.
	RuleDefinitions(context.Context) []v1.Rule
	// AlertRule and the following methods return ErrNotFound for an unknown rule, and ErrInvalid for an invalid one.
	AlertRule(ctx context.Context, name string) (v1.Rule, error)
	// SetRule returns when every shard evaluates the rule.
	SetRule(ctx context.Context, name string, rule v1.RuleDefinition) (v1.Rule, error)
	// RemoveRule deletes a rule and closes its alerts.
	RemoveRule(ctx context.Context, name string) error
	// TestRule evaluates a rule on stored readings.
	TestRule(context.Context, v1.RuleTestRequest) (v1.Backtest, error)
	// UnevaluatedDevices lists devices by ID.
	UnevaluatedDevices(context.Context, UnevaluatedQuery) ([]v1.UnevaluatedDevice, error)
	// ListSensors examines all series of the cluster.
	ListSensors(context.Context) (v1.SensorList, error)
}

// idsBodyBytesMax has room for DevicesMax of the longest ids.
const idsBodyBytesMax = 256 << 10

// checkedIDs are the devices of a body, each once.
func checkedIDs(ids []string) ([]string, error) {
	if len(ids) == 0 || len(ids) > v1.DevicesMax {
		return nil, invalid("devices lists %d ids: use 1 to %d per request", len(ids), v1.DevicesMax)
	}
	for _, id := range ids {
		if !telemetry.ValidDeviceID(id) {
			return nil, invalid("invalid device id %.140q in devices: %s", id, deviceRule)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(ids))), nil
}

// receiveAt is receive for a route that has parameters, too.
func receiveAt[In, Out any](s *Server, role rbac.Role, op huma.Operation, handle func(context.Context, *params, *In) (Out, error)) {
	op.DefaultStatus = http.StatusOK
	huma.Register(s.huma, s.operation(role, op), func(ctx context.Context, in *bodyAt[In]) (*output[Out], error) {
		if details := auditDetails(&in.Body); details != nil {
			infoOf(ctx).entry.Detail(details)
		}
		if err := in.at.err(); err != nil {
			return nil, err
		}
		body, err := handle(ctx, &in.at, &in.Body)
		if err != nil {
			return nil, s.problem(ctx, err)
		}
		return &output[Out]{Status: http.StatusOK, Body: body}, nil
	})
}

type bodyAt[In any] struct {
	at   params
	Body In
}

// Resolve implements huma.Resolver.
func (b *bodyAt[In]) Resolve(ctx huma.Context) []error { return b.at.Resolve(ctx) }

func (s *Server) fleetRoutes() {
	f := s.backend.Fleet
	if f == nil {
		return
	}
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "groups", Method: http.MethodGet, Path: "/api/v1/groups", Summary: "List groups with device counts by state", DefaultStatus: http.StatusOK,
		Description: `A group is an entry in the fleet.group attribute and exists while it has members. GET /api/v1/health?where=group="NAME" lists the members.`,
	}, func(ctx context.Context, _ *params) (v1.GroupList, error) {
		release, err := s.acquireRead(ctx)
		if err != nil {
			return v1.GroupList{}, err
		}
		defer release()
		list, err := listGroups(ctx, f)
		list.Groups = notNil(list.Groups)
		return list, err
	})
	s.membersRoute("add", "Add devices to a group, creating unknown devices", true)
	s.membersRoute("remove", "Remove devices from a group", false)
	s.stateRoutes(f)
	s.healthRoutes(f)
	s.alertRuleRoutes(f)
	s.countRoute(f)
	s.sensorRoutes(f)
}

func (s *Server) membersRoute(verb, summary string, member bool) {
	receiveAt(s, rbac.Operator, huma.Operation{
		OperationID: verb + "-members", Method: http.MethodPost, Path: "/api/v1/groups/{name}/" + verb, Summary: summary,
		Description: "Other groups and attributes are unchanged. A failed request may be partly applied; it is safe to retry.",
		Parameters:  []*huma.Param{pathParam("name", "group name")}, MaxBodyBytes: idsBodyBytesMax,
	}, func(ctx context.Context, p *params, req *v1.MembersRequest) (v1.FleetChange, error) {
		if err := telemetry.CheckGroup(p.path("name")); err != nil && member { // what has come in as an attribute can be taken out
			return v1.FleetChange{}, invalid("%v", err)
		}
		ids, err := checkedIDs(req.Devices)
		if err != nil {
			return v1.FleetChange{}, err
		}
		return s.regroup(ctx, p.path("name"), ids, member)
	})
}

func (s *Server) stateRoutes(f Fleet) {
	const meaning = "A suspended device cannot log in and raises no anomalies; messages for it stay queued. A retired device also loses its session and cannot be targeted. Readings are kept."
	receiveAt(s, rbac.Operator, huma.Operation{
		OperationID: "set-state", Method: http.MethodPut, Path: "/api/v1/devices/{id}/state", Summary: "Suspend, retire or reactivate a device",
		Description: meaning, Parameters: []*huma.Param{pathParam("id", "device")},
	}, func(ctx context.Context, p *params, req *v1.StateRequest) (v1.DeviceHealth, error) {
		id := p.pathDevice()
		if err := p.err(); err != nil {
			return v1.DeviceHealth{}, err
		}
		if _, err := s.setState(ctx, v1.StatesRequest{StateRequest: *req, Devices: []string{id}}); err != nil {
			return v1.DeviceHealth{}, err
		}
		return healthOf(ctx, f, id)
	})
	receive(s, rbac.Operator, huma.Operation{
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

func (s *Server) setState(ctx context.Context, req v1.StatesRequest) (v1.FleetChange, error) {
	if err := groupsOf(ctx).checkStates(ctx, &req); err != nil {
		return v1.FleetChange{}, err
	}
	return s.backend.Fleet.SetState(ctx, req)
}
