package server

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

// Resizer changes the number of shards.
type Resizer interface {
	// Sharding says how many there are and, unless to is 0, what a change to so many would do. It changes nothing.
	Sharding(ctx context.Context, to int) (v1.Sharding, error)
	// Resize returns when the change is recorded, or if it is under way or made already.
	Resize(ctx context.Context, to int) error
	CancelResize(context.Context) error
}

// Pause is where requests wait while that number changes, see package gate.
type Pause interface {
	Enter() bool
	Pass(context.Context) error
	Leave()
}

func (s *Server) resizeRoutes() {
	if s.backend.Resizer == nil {
		return
	}
	const path = "/api/v1/cluster/shards"
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "sharding", Method: http.MethodGet, Path: path, Summary: "Get the shard count, resize progress or a resize plan", DefaultStatus: http.StatusOK,
		Parameters: []*huma.Param{queryParam("to", "target shard count to plan for", &huma.Schema{Type: huma.TypeInteger})},
	}, func(ctx context.Context, p *params) (v1.Sharding, error) {
		to := p.positive("to")
		if err := p.err(); err != nil {
			return v1.Sharding{}, err
		}
		return s.backend.Resizer.Sharding(ctx, to)
	})
	receive(s, rbac.Admin, huma.Operation{
		OperationID: "resize", Method: http.MethodPut, Path: path, Summary: "Split or merge shards", DefaultStatus: http.StatusAccepted,
	}, func(ctx context.Context, r *v1.ResizeRequest) (v1.ResizeRequest, error) {
		return *r, s.backend.Resizer.Resize(ctx, r.Shards)
	})
	s.act(rbac.Admin, huma.Operation{OperationID: "cancel-resize", Method: http.MethodDelete, Path: path + "/resize", Summary: "Cancel a shard resize"},
		func(ctx context.Context, _ *params) error { return s.backend.Resizer.CancelResize(ctx) })
}

// unpaused begin the paths that are answered during a pause: they tell of it, may be needed to end it, or last long
// and call passPause for each step.
var unpaused = []string{exportPath, "/healthz", "/readyz", "/startupz", "/metrics", "/openapi.json", "/api/v1/status", "/api/v1/cluster/", "/api/v1/nodes/", "/api/v1/log"}

// waitingRoutes spend their time waiting and change no shard. They wait for a pause to end, but do not delay the next.
var waitingRoutes = []string{"GET " + feedPath + "/{name}/records", "POST /api/v1/receivers/{name}/test"}

// pauseMax is how long a request waits, as long as a publish does.
const pauseMax = 10 * time.Second

// afterPause lets a request wait while the number of shards changes. leave is nil if it has been answered instead.
func (s *Server) afterPause(w http.ResponseWriter, r *http.Request) (leave func()) {
	if slices.ContainsFunc(unpaused, func(p string) bool { return strings.HasPrefix(r.URL.Path, p) }) {
		return func() {}
	}
	leave, err := s.passPause(r.Context())
	if err != nil {
		s.fail(w, r, err)
	} else if slices.Contains(waitingRoutes, infoOf(r.Context()).route) {
		leave()
		return func() {}
	}
	return leave
}

// passPause waits for the end of a change of the number of shards. No other one begins before leave is called.
func (s *Server) passPause(ctx context.Context) (leave func(), err error) {
	pause := s.backend.Pause
	if pause == nil {
		return func() {}, nil
	}
	if pause.Enter() {
		return pause.Leave, nil
	}
	ctx, cancel := context.WithTimeout(ctx, pauseMax)
	defer cancel()
	if pause.Pass(ctx) != nil {
		return nil, &UnavailableError{Reason: "request not executed: the number of shards is changing, see `sluice shards resize`"}
	}
	return pause.Leave, nil
}
