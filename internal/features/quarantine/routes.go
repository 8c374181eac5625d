package quarantine

import (
	"context"
	"io"
	"math"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/protocol/httpingest"
)

type routes struct {
	*httpapi.Server
	service *Service
	ingest  *httpingest.Server // writes and counts the outcome of a replay
}

// AddRoutes adds the routes of the quarantine to a server.
func AddRoutes(server *httpapi.Server, service *Service, ingest *httpingest.Server) {
	s := &routes{Server: server, service: service, ingest: ingest}
	s.listRoutes()
	s.replayRoute()
	s.replayAllRoute()

	s.Admit(httpapi.Reading(httpapi.ByHandler), "GET", "/api/v1/quarantine", "/api/v1/quarantine/{id}")
}

// replayLimit bounds the messages of one request. Each request reads the whole quarantine, so it is not small.
const replayLimit = 10_000

func quarantineParams() []*huma.Param {
	return append([]*huma.Param{
		httpapi.DeviceParam(),
		httpapi.QueryParam("reason", "only messages whose reason contains this text", httpapi.StringSchema()),
		httpapi.QueryParam("waiting", "true for only the messages that wait for a permission, a mapping or memory", &huma.Schema{Type: huma.TypeBoolean}),
	}, httpapi.PeriodParams()...)
}

func parseQuarantineQuery(p *httpapi.Params) QuarantineQuery {
	q := QuarantineQuery{Device: p.Device(), Reason: p.Query.Get("reason"), After: p.Position()}
	q.From, q.To = p.Period()
	if waiting := p.Boolean("waiting"); waiting != nil {
		q.Waiting = *waiting
	}
	return q
}

func (s *routes) replayAllRoute() {
	httpapi.Register(s.Server, rbac.Operator, huma.Operation{
		OperationID: "replay-quarantine", Method: http.MethodPost, Path: "/api/v1/quarantine/replay", DefaultStatus: http.StatusOK,
		Summary:     "Replay quarantined messages, oldest first",
		Description: "Policies do not apply to a replay. While the response has next, repeat the request with that cursor.",
		Parameters: append(quarantineParams(),
			httpapi.QueryParam("all", "must be true if device, reason and waiting are all absent", &huma.Schema{Type: huma.TypeBoolean}),
			httpapi.QueryParam("cursor", "next of the previous response", httpapi.StringSchema()),
		),
	}, s.replayAll)
}

func (s *routes) replayAll(ctx context.Context, p *httpapi.Params) (v1.QuarantineReplay, error) {
	q := parseQuarantineQuery(p)
	q.Limit = replayLimit
	if all := p.Boolean("all"); (all == nil || !*all) && q.Device == "" && q.Reason == "" && !q.Waiting {
		p.Problemf("no messages are selected: specify device, reason, waiting=true or all=true")
	}
	if err := p.Err(); err != nil {
		return v1.QuarantineReplay{}, err
	}
	result, next, err := s.service.ReplayQuarantined(ctx, q)
	if next != nil {
		result.Next = httpapi.EncodePosition(*next)
	}
	return result, err
}

func (s *routes) listQuarantine(ctx context.Context, p *httpapi.Params) (list v1.QuarantineList, err error) {
	q := parseQuarantineQuery(p)
	limit := p.Limit(v1.QuarantineLimitMax)
	q.Limit = limit + 1
	list.Quarantine, list.Next, err = httpapi.ListPage(ctx, s.Server, p, limit, q, s.quarantined, func(m *v1.Quarantined) string {
		return httpapi.EncodePosition(httpapi.Position{Time: int64(m.Received), ID: m.ID})
	})
	return list, err
}

func (s *routes) getQuarantined(ctx context.Context, p *httpapi.Params) (v1.Quarantined, error) {
	q := QuarantineQuery{ID: p.Path("id"), From: math.MinInt64, To: math.MaxInt64, Limit: 1}
	found, _, err := httpapi.ListPage(ctx, s.Server, p, 1, q, s.quarantined, nil)
	if err != nil {
		return v1.Quarantined{}, err
	}
	if len(found) == 0 {
		return v1.Quarantined{}, httpapi.Problemf(http.StatusNotFound, "quarantined message %.40q not found: it was replayed or dropped, or has expired", q.ID)
	}
	return found[0], nil
}

// quarantined lists the messages of the devices that a request may access.
func (s *routes) quarantined(ctx context.Context, q QuarantineQuery) ([]v1.Quarantined, error) {
	g := httpapi.GroupScopeOf(ctx)
	if g == nil {
		return s.service.Quarantined(ctx, q)
	}
	limit := q.Limit
	q.Limit = math.MaxInt // the quarantine is bounded, and the backend reads all of it anyway
	all, err := s.service.Quarantined(ctx, q)
	if err != nil {
		return nil, err
	}
	devices := make([]string, len(all))
	for i := range all {
		devices[i] = all[i].Device
	}
	if _, err := g.FirstOutsider(ctx, devices); err != nil {
		return nil, err
	}
	dated, err := g.Periods(ctx, slices.DeleteFunc(devices, func(id string) bool { return !g.Members[id] })...)
	if err != nil {
		return nil, err
	}
	own := slices.DeleteFunc(all, func(m v1.Quarantined) bool {
		return !g.Members[m.Device] || !dated[m.Device].Contains(int64(m.Received))
	})
	return own[:min(limit, len(own))], nil
}

func (s *routes) postReplay(w http.ResponseWriter, r *http.Request, p *httpapi.Params) error {
	if err := p.Err(); err != nil {
		return err
	}
	payload, err := io.ReadAll(io.LimitReader(r.Body, int64(s.Config.MessageBytesMax)+1))
	if err != nil {
		return s.BodyError(err)
	}
	if len(payload) > s.Config.MessageBytesMax {
		return httpapi.Problemf(http.StatusRequestEntityTooLarge, "message exceeds %d bytes: split it", s.Config.MessageBytesMax)
	}
	if len(payload) == 0 {
		payload = nil
	}
	result, err := s.service.ReplayQuarantine(r.Context(), p.Path("id"), payload)
	if err != nil {
		return err
	}
	return s.ingest.WriteResult(r.Context(), w, &result)
}

func (s *routes) listRoutes() {
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "quarantine", Method: http.MethodGet, Path: "/api/v1/quarantine", Summary: "List quarantined messages (invalid telemetry), newest first",
		Parameters: slices.Concat(quarantineParams(), httpapi.PageParams(v1.QuarantineLimitMax)), DefaultStatus: http.StatusOK,
	}, s.listQuarantine)
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "quarantined", Method: http.MethodGet, Path: "/api/v1/quarantine/{id}", Summary: "Get a quarantined message",
		Parameters: []*huma.Param{httpapi.PathParam("id", "quarantined message id")}, DefaultStatus: http.StatusOK,
	}, s.getQuarantined)
	s.RegisterAction(rbac.Operator, huma.Operation{
		OperationID: "drop", Method: http.MethodDelete, Path: "/api/v1/quarantine/{id}", Summary: "Permanently delete a quarantined message",
		Parameters: []*huma.Param{httpapi.PathParam("id", "quarantined message id")},
	}, func(ctx context.Context, p *httpapi.Params) error {
		return s.service.DropQuarantine(ctx, p.Path("id"))
	})
}

func (s *routes) replayRoute() {
	s.RegisterPlain(rbac.Operator, huma.Operation{
		OperationID: "replay", Method: http.MethodPost, Path: "/api/v1/quarantine/{id}/replay", Summary: "Replay a quarantined message",
		Parameters: []*huma.Param{httpapi.PathParam("id", "quarantined message id")},
		RequestBody: &huma.RequestBody{
			Description: "corrected message; leave empty to replay the original",
			Content:     map[string]*huma.MediaType{"application/x-ndjson": {}, "application/json": {}},
		},
		Responses: map[string]*huma.Response{"200": httpapi.JSONResponse[v1.Counts](s.Server, "The message was removed from quarantine")},
	}, s.postReplay)
}
