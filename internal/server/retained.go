package server

import (
	"context"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

// The routes that return the payloads of retained messages.
const (
	retainedPath        = "/api/v1/retained"
	retainedMessagePath = "/retainedMessage/{topic}"
)

// excerptBytes is how much of each payload a list has.
const excerptBytes = 256

// Retained are the retained messages of the whole cluster.
type Retained interface {
	// Retained lists those under a filter in the order of their topics, see RetainedQuery. ErrInvalid
	// for a filter that is none.
	Retained(ctx context.Context, q RetainedQuery) ([]v1.RetainedMessage, error)
	// ClearRetained removes those that q selects, as an empty retained message on each
	// topic does, and returns how many there were, and the last topic. After an error, some are gone.
	ClearRetained(ctx context.Context, q RetainedQuery) (n int, last string, err error)
}

// RetainedQuery selects retained messages.
type RetainedQuery struct {
	Filter  string // as in a subscription
	After   string // resume behind this topic
	Limit   int    // > 0
	Payload int    // so many bytes of each payload at most
}

func (s *Server) retainedRoutes() {
	if s.backend.Retained == nil {
		return
	}
	register(s, rbac.Admin, huma.Operation{
		OperationID: "retained", Method: http.MethodGet, Path: retainedPath, Summary: "List retained messages by topic",
		Description: "With payload=false, or a token with the action watch, this needs only the viewer role.",
		Parameters: append([]*huma.Param{
			queryParam("filter", "MQTT topic filter; default: #. A topic without wildcards returns the full payload", stringSchema()),
			queryParam("payload", "false omits payloads", &huma.Schema{Type: huma.TypeBoolean}),
		}, pageParams(v1.RetainedLimitMax)...), DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *params) (list v1.RetainedList, err error) {
		limit, q := s.retainedQuery(p)
		if q.Filter == "" {
			q.Filter = "#"
		}
		if with := p.boolean("payload"); with != nil && !*with {
			q.Payload = 0
		}
		q.Limit = limit + 1
		list.Retained, list.Next, err = listed(ctx, s, p, limit, q, s.backend.Retained.Retained, func(m *v1.RetainedMessage) string {
			return retainedCursor(q.Filter, m.Topic)
		})
		return list, err
	})
	register(s, rbac.Operator, huma.Operation{
		OperationID: "clear-retained", Method: http.MethodDelete, Path: retainedPath, Summary: "Delete retained messages; subscribers receive an empty message for each, as MQTT specifies",
		Parameters: append([]*huma.Param{
			queryParam("filter", "MQTT topic filter; required", stringSchema()),
		}, pageParams(v1.RetainedLimitMax)...), DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *params) (v1.Cleared, error) {
		limit, q := s.retainedQuery(p)
		if q.Limit = limit; q.Filter == "" {
			p.problem("filter is required: use filter=%%23 to delete all retained messages")
		}
		if err := p.err(); err != nil {
			return v1.Cleared{}, err
		}
		n, last, err := s.backend.Retained.ClearRetained(ctx, q)
		out := v1.Cleared{Deleted: n}
		if n == limit {
			out.Next = retainedCursor(q.Filter, last)
		}
		return out, err
	})
}

func retainedCursor(filter, topic string) string {
	return sealCursor(cursorRetained, filter, []byte(topic))
}

func (s *Server) retainedQuery(p *params) (limit int, q RetainedQuery) {
	q = RetainedQuery{Filter: p.query.Get("filter"), Payload: excerptBytes}
	if q.Filter != "" && !slices.ContainsFunc([]byte(q.Filter), func(b byte) bool { return b == '+' || b == '#' }) {
		q.Payload = 1 << 30
	}
	if c := p.query.Get("cursor"); c != "" {
		scope := q.Filter
		if scope == "" {
			scope = "#"
		}
		after, err := openCursor(cursorRetained, scope, c)
		if err != nil {
			p.problem("%v", err)
		}
		q.After = string(after)
	}
	return p.limit(v1.RetainedLimitMax), q
}

// listsTopicsOnly reports whether a request asks for retained messages without their payloads, as a viewer may.
func listsTopicsOnly(r *http.Request) bool {
	return infoOf(r.Context()).route == http.MethodGet+" "+retainedPath && slices.Equal(r.URL.Query()["payload"], []string{"false"})
}
