package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/sluice-iot/sluice/auth"
	"github.com/sluice-iot/sluice/firmware/rollout"
	"github.com/sluice-iot/sluice/jobs"
)

// Rollouts bring firmware to devices. They are implemented by *rollout.Service, which has the contracts.
type Rollouts interface {
	Start(ctx context.Context, q rollout.Request) (rollout.Rollout, error)
	List(ctx context.Context) ([]rollout.Rollout, error)
	Get(ctx context.Context, id string) (rollout.Rollout, error)
	Pause(ctx context.Context, id string) error
	Resume(ctx context.Context, id string) error
	Advance(ctx context.Context, id string) error
	Cancel(ctx context.Context, id string) error
	RollBack(ctx context.Context, id, fallback string) error
	Delete(ctx context.Context, id string) error
}

type (
	// RolloutRequest is the body of POST /api/v1/firmware/rollouts.
	RolloutRequest rollout.Request
	// RolloutList answers GET there.
	RolloutList struct {
		Rollouts []rollout.Rollout `json:"rollouts" nullable:"false" doc:"the newest first; of those that have ended, without the present numbers of devices"`
	}
)

func (r *RolloutRequest) details() map[string]string {
	return map[string]string{"id": r.ID, "firmware": r.Model + "/" + r.Version, "stages": strings.Join(r.Stages, ","), "targets": fmt.Sprintf("%.200s", r.Targets.String())}
}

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
	register(s, auth.Viewer, huma.Operation{OperationID: "rollouts", Method: http.MethodGet, Path: path, Summary: "Rollouts of firmware", DefaultStatus: http.StatusOK},
		func(ctx context.Context, _ *params) (RolloutList, error) {
			list, err := r.List(ctx)
			return RolloutList{notNil(list)}, err
		})
	receive(s, auth.Operator, huma.Operation{
		OperationID: "start-rollout", Method: http.MethodPost, Path: path, Summary: "Roll firmware out in stages, while the telemetry is watched",
		DefaultStatus: http.StatusCreated, MaxBodyBytes: rolloutBodyBytesMax,
	}, func(ctx context.Context, in *RolloutRequest) (rollout.Rollout, error) {
		out, err := r.Start(ctx, rollout.Request(*in))
		return out, rolloutError(err)
	})
	register(s, auth.Viewer, huma.Operation{OperationID: "rollout", Method: http.MethodGet, Path: path + "/{id}", Summary: "How far a rollout is, and how its devices are", Parameters: id(), DefaultStatus: http.StatusOK},
		func(ctx context.Context, p *params) (rollout.Rollout, error) { return r.Get(ctx, p.path("id")) })
	for _, o := range []struct {
		name, summary string
		do            func(Rollouts, context.Context, string) error
	}{
		{"pause", "Give the firmware to no further device for now", Rollouts.Pause},
		{"resume", "End the pause of a rollout", Rollouts.Resume},
		{"advance", "End the present stage of a rollout, whatever speaks against it", Rollouts.Advance},
		{"cancel", "End a rollout; devices that have the firmware keep it", Rollouts.Cancel},
	} {
		s.act(auth.Operator, huma.Operation{OperationID: o.name + "-rollout", Method: http.MethodPost, Path: path + "/{id}/" + o.name, Summary: o.summary, Parameters: id()},
			func(ctx context.Context, p *params) error { return rolloutError(o.do(r, ctx, p.path("id"))) })
	}
	s.act(auth.Operator, huma.Operation{
		OperationID: "roll-back", Method: http.MethodPost, Path: path + "/{id}/rollback", Summary: "Halt a rollout, and give its devices the version that they had",
		Parameters: id(queryParam("fallback", "version for devices whose own is not known, or not here", stringSchema())),
	}, func(ctx context.Context, p *params) error {
		return rolloutError(r.RollBack(ctx, p.path("id"), p.query.Get("fallback")))
	})
	s.act(auth.Operator, huma.Operation{OperationID: "delete-rollout", Method: http.MethodDelete, Path: path + "/{id}", Summary: "Forget a rollout that has ended, with its jobs", Parameters: id()},
		func(ctx context.Context, p *params) error { return rolloutError(r.Delete(ctx, p.path("id"))) })
}
