package clients

import (
	"context"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

// The routes that return the payloads of retained messages.
const (
	retainedPath        = "/api/v1/retained"
	retainedMessagePath = "/retainedMessage/{topic}"
)

// excerptBytes is how much of each payload a list has.
const excerptBytes = 256

// RetainedQuery selects retained messages.
type RetainedQuery struct {
	Filter  string // as in a subscription
	After   string // resume behind this topic
	Limit   int    // > 0
	Payload int    // so many bytes of each payload at most
}

func (s *routes) retainedRoutes() {
	httpapi.Register(s.Server, rbac.Admin, huma.Operation{
		OperationID: "retained", Method: http.MethodGet, Path: retainedPath, Summary: "List retained messages by topic",
		Description: "With payload=false, or a token with the action watch, this needs only the viewer role.",
		Parameters: append([]*huma.Param{
			httpapi.QueryParam("filter", "MQTT topic filter; default: #. A topic without wildcards returns the full payload", httpapi.StringSchema()),
			httpapi.QueryParam("payload", "false omits payloads", &huma.Schema{Type: huma.TypeBoolean}),
		}, httpapi.PageParams(v1.RetainedLimitMax)...), DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *httpapi.Params) (list v1.RetainedList, err error) {
		limit, q := s.retainedQuery(p)
		if q.Filter == "" {
			q.Filter = "#"
		}
		if with := p.Boolean("payload"); with != nil && !*with {
			q.Payload = 0
		}
		q.Limit = limit + 1
		list.Retained, list.Next, err = httpapi.ListPage(ctx, s.Server, p, limit, q, s.service.Retained, func(m *v1.RetainedMessage) string {
			return retainedCursor(q.Filter, m.Topic)
		})
		return list, err
	})
	httpapi.Register(s.Server, rbac.Operator, huma.Operation{
		OperationID: "clear-retained", Method: http.MethodDelete, Path: retainedPath, Summary: "Delete retained messages; subscribers receive an empty message for each, as MQTT specifies",
		Parameters: append([]*huma.Param{
			httpapi.QueryParam("filter", "MQTT topic filter; required", httpapi.StringSchema()),
		}, httpapi.PageParams(v1.RetainedLimitMax)...), DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *httpapi.Params) (v1.Cleared, error) {
		limit, q := s.retainedQuery(p)
		if q.Limit = limit; q.Filter == "" {
			p.Problemf("filter is required: use filter=%%23 to delete all retained messages")
		}
		if err := p.Err(); err != nil {
			return v1.Cleared{}, err
		}
		n, last, err := s.service.ClearRetained(ctx, q)
		out := v1.Cleared{Deleted: n}
		if n == limit {
			out.Next = retainedCursor(q.Filter, last)
		}
		return out, err
	})
}

func retainedCursor(filter, topic string) string {
	return httpapi.EncodeCursor(httpapi.CursorRetained, filter, []byte(topic))
}

func (s *routes) retainedQuery(p *httpapi.Params) (limit int, q RetainedQuery) {
	q = RetainedQuery{Filter: p.Query.Get("filter"), Payload: excerptBytes}
	if q.Filter != "" && !slices.ContainsFunc([]byte(q.Filter), func(b byte) bool { return b == '+' || b == '#' }) {
		q.Payload = 1 << 30
	}
	if c := p.Query.Get("cursor"); c != "" {
		scope := q.Filter
		if scope == "" {
			scope = "#"
		}
		after, err := httpapi.DecodeCursor(httpapi.CursorRetained, scope, c)
		if err != nil {
			p.Problemf("%v", err)
		}
		q.After = string(after)
	}
	return p.Limit(v1.RetainedLimitMax), q
}

// roleForTopicsOnly lets viewers list retained messages without their payloads.
func roleForTopicsOnly(r *http.Request) rbac.Role {
	if slices.Equal(r.URL.Query()["payload"], []string{"false"}) {
		return rbac.Viewer
	}
	return ""
}
