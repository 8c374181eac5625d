package server

import (
	"context"
	"errors"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/api/v1/rolloutspec"
	"github.com/sluice-iot/sluice/internal/features/jobs"
)

// Rollouts bring firmware to devices. They are implemented by *rollout.Service, which has the contracts.
type Rollouts interface {
	Start(ctx context.Context, q rolloutspec.Request) (rolloutspec.Rollout, error)
	List(ctx context.Context) ([]rolloutspec.Rollout, error)
	Get(ctx context.Context, id string) (rolloutspec.Rollout, error)
	Pause(ctx context.Context, id string) error
	Resume(ctx context.Context, id string) error
	Advance(ctx context.Context, id string) error
	Cancel(ctx context.Context, id string) error
	RollBack(ctx context.Context, id, fallback string) error
	Delete(ctx context.Context, id string) error
}

type (
	// RolloutRequest is the body of POST /api/v1/firmware/rollouts.
	RolloutRequest rolloutspec.Request
)

func rolloutError(err error) error {
	if errors.Is(err, jobs.ErrConflict) {
		return newProblem(http.StatusConflict, "%v", err)
	}
	return firmwareError(err)
}

// rolloutBodyBytesMax has room for the most ids that targets may have, if they are as long as UUIDs.
const rolloutBodyBytesMax = 4 << 20

func (s *Server) rolloutRoutes() {
	r := s.backend.Rollouts
	if r == nil {
		return
	}
	const path = firmwarePath + "/rollouts"
	id := func(more ...*huma.Param) []*huma.Param {
		return append([]*huma.Param{pathParam("id", "rollout")}, more...)
	}
	register(s, rbac.Viewer, huma.Operation{OperationID: "rollouts", Method: http.MethodGet, Path: path, Summary: "List firmware rollouts", DefaultStatus: http.StatusOK},
		func(ctx context.Context, _ *params) (v1.RolloutList, error) {
			list, err := r.List(ctx)
			return v1.RolloutList{Rollouts: notNil(list)}, err
		})
	receive(s, rbac.Operator, huma.Operation{
		OperationID: "start-rollout", Method: http.MethodPost, Path: path, Summary: "Start a staged OTA firmware rollout with telemetry monitoring",
		DefaultStatus: http.StatusCreated, MaxBodyBytes: rolloutBodyBytesMax,
	}, func(ctx context.Context, in *RolloutRequest) (rolloutspec.Rollout, error) {
		out, err := r.Start(ctx, rolloutspec.Request(*in))
		return out, rolloutError(err)
	})
	register(s, rbac.Viewer, huma.Operation{OperationID: "rollout", Method: http.MethodGet, Path: path + "/{id}", Summary: "Get a rollout's progress and device health", Parameters: id(), DefaultStatus: http.StatusOK},
		func(ctx context.Context, p *params) (rolloutspec.Rollout, error) { return r.Get(ctx, p.path("id")) })
	for _, o := range []struct {
		name, summary string
		do            func(Rollouts, context.Context, string) error
	}{
		{"pause", "Pause a rollout", Rollouts.Pause},
		{"resume", "Resume a rollout", Rollouts.Resume},
		{"advance", "Advance a rollout to the next stage, overriding health checks", Rollouts.Advance},
		{"cancel", "Cancel a rollout; updated devices keep the firmware", Rollouts.Cancel},
	} {
		s.act(rbac.Operator, huma.Operation{OperationID: o.name + "-rollout", Method: http.MethodPost, Path: path + "/{id}/" + o.name, Summary: o.summary, Parameters: id()},
			func(ctx context.Context, p *params) error { return rolloutError(o.do(r, ctx, p.path("id"))) })
	}
	s.act(rbac.Operator, huma.Operation{
		OperationID: "roll-back", Method: http.MethodPost, Path: path + "/{id}/rollback", Summary: "Halt a rollout and roll devices back to their previous version",
		Parameters: id(queryParam("fallback", "fallback for devices whose previous version is unknown or not uploaded", stringSchema())),
	}, func(ctx context.Context, p *params) error {
		return rolloutError(r.RollBack(ctx, p.path("id"), p.query.Get("fallback")))
	})
	s.act(rbac.Operator, huma.Operation{OperationID: "delete-rollout", Method: http.MethodDelete, Path: path + "/{id}", Summary: "Delete a finished rollout and its jobs", Parameters: id()},
		func(ctx context.Context, p *params) error { return rolloutError(r.Delete(ctx, p.path("id"))) })
}
