package rollout

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/api/v1/rolloutspec"
	"github.com/sluice-iot/sluice/internal/features/firmware"
	"github.com/sluice-iot/sluice/internal/features/jobs"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

type routes struct {
	*httpapi.Server
	service *Service
}

// AddRoutes adds the routes of rollouts to a server.
func AddRoutes(server *httpapi.Server, service *Service) {
	s := &routes{Server: server, service: service}
	s.rolloutRoutes()

	httpapi.AuditFields(server, func(r *RolloutRequest) map[string]string {
		return map[string]string{
			"id": r.ID, "firmware": r.Model + "/" + r.Version,
			"stages": strings.Join(r.Stages, ","), "targets": fmt.Sprintf("%.200s", r.Targets.String()),
		}
	})
}

type (
	// RolloutRequest is the body of POST /api/v1/firmware/rollouts.
	RolloutRequest rolloutspec.Request
)

func rolloutError(err error) error {
	if errors.Is(err, jobs.ErrConflict) {
		return httpapi.Problemf(http.StatusConflict, "%v", err)
	}
	return firmware.FirmwareError(err)
}

// rolloutBodyBytesMax has room for the most ids that targets may have, if they are as long as UUIDs.
const rolloutBodyBytesMax = 4 << 20

func (s *routes) rolloutRoutes() {
	r := s.service
	const path = firmware.FirmwarePath + "/rollouts"
	id := func(more ...*huma.Param) []*huma.Param {
		return append([]*huma.Param{httpapi.PathParam("id", "rollout")}, more...)
	}
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{OperationID: "rollouts", Method: http.MethodGet, Path: path, Summary: "List firmware rollouts", DefaultStatus: http.StatusOK},
		func(ctx context.Context, _ *httpapi.Params) (v1.RolloutList, error) {
			list, err := r.List(ctx)
			return v1.RolloutList{Rollouts: httpapi.NotNil(list)}, err
		})
	httpapi.Receive(s.Server, rbac.Operator, huma.Operation{
		OperationID: "start-rollout", Method: http.MethodPost, Path: path, Summary: "Start a staged OTA firmware rollout with telemetry monitoring",
		DefaultStatus: http.StatusCreated, MaxBodyBytes: rolloutBodyBytesMax,
	}, func(ctx context.Context, in *RolloutRequest) (rolloutspec.Rollout, error) {
		out, err := r.Start(ctx, rolloutspec.Request(*in))
		return out, rolloutError(err)
	})
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{OperationID: "rollout", Method: http.MethodGet, Path: path + "/{id}", Summary: "Get a rollout's progress and device health", Parameters: id(), DefaultStatus: http.StatusOK},
		func(ctx context.Context, p *httpapi.Params) (rolloutspec.Rollout, error) {
			return r.Get(ctx, p.Path("id"))
		})
	for _, o := range []struct {
		name, summary string
		do            func(*Service, context.Context, string) error
	}{
		{"pause", "Pause a rollout", (*Service).Pause},
		{"resume", "Resume a rollout", (*Service).Resume},
		{"advance", "Advance a rollout to the next stage, overriding health checks", (*Service).Advance},
		{"cancel", "Cancel a rollout; updated devices keep the firmware", (*Service).Cancel},
	} {
		s.RegisterAction(rbac.Operator, huma.Operation{OperationID: o.name + "-rollout", Method: http.MethodPost, Path: path + "/{id}/" + o.name, Summary: o.summary, Parameters: id()},
			func(ctx context.Context, p *httpapi.Params) error { return rolloutError(o.do(r, ctx, p.Path("id"))) })
	}
	s.RegisterAction(rbac.Operator, huma.Operation{
		OperationID: "roll-back", Method: http.MethodPost, Path: path + "/{id}/rollback", Summary: "Halt a rollout and roll devices back to their previous version",
		Parameters: id(httpapi.QueryParam("fallback", "fallback for devices whose previous version is unknown or not uploaded", httpapi.StringSchema())),
	}, func(ctx context.Context, p *httpapi.Params) error {
		return rolloutError(r.RollBack(ctx, p.Path("id"), p.Query.Get("fallback")))
	})
	s.RegisterAction(rbac.Operator, huma.Operation{OperationID: "delete-rollout", Method: http.MethodDelete, Path: path + "/{id}", Summary: "Delete a finished rollout and its jobs", Parameters: id()},
		func(ctx context.Context, p *httpapi.Params) error { return rolloutError(r.Delete(ctx, p.Path("id"))) })
}
