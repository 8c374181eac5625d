package server

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

// replayLimit bounds the messages of one request. Each request reads the whole quarantine, so it is not small.
const replayLimit = 10_000

func quarantineParams() []*huma.Param {
	return append([]*huma.Param{
		deviceParam(),
		queryParam("reason", "only messages whose reason contains this text", stringSchema()),
		queryParam("waiting", "true for only the messages that wait for a permission, a mapping or memory", &huma.Schema{Type: huma.TypeBoolean}),
	}, periodParams()...)
}

func (p *params) quarantineQuery() QuarantineQuery {
	q := QuarantineQuery{Device: p.device(), Reason: p.query.Get("reason"), After: p.position()}
	q.From, q.To = p.period()
	if waiting := p.boolean("waiting"); waiting != nil {
		q.Waiting = *waiting
	}
	return q
}

func (s *Server) replayAllRoute() {
	register(s, rbac.Operator, huma.Operation{
		OperationID: "replay-quarantine", Method: http.MethodPost, Path: "/api/v1/quarantine/replay", DefaultStatus: http.StatusOK,
		Summary:     "Replay quarantined messages, oldest first",
		Description: "Policies do not apply to a replay. While the response has next, repeat the request with that cursor.",
		Parameters: append(quarantineParams(),
			queryParam("all", "must be true if device, reason and waiting are all absent", &huma.Schema{Type: huma.TypeBoolean}),
			queryParam("cursor", "next of the previous response", stringSchema()),
		),
	}, s.replayAll)
}

func (s *Server) replayAll(ctx context.Context, p *params) (v1.QuarantineReplay, error) {
	q := p.quarantineQuery()
	q.Limit = replayLimit
	if all := p.boolean("all"); (all == nil || !*all) && q.Device == "" && q.Reason == "" && !q.Waiting {
		p.problem("no messages are selected: specify device, reason, waiting=true or all=true")
	}
	if err := p.err(); err != nil {
		return v1.QuarantineReplay{}, err
	}
	result, next, err := s.backend.Quarantine.ReplayQuarantined(ctx, q)
	if next != nil {
		result.Next = encodePosition(*next)
	}
	return result, err
}
