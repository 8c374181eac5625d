package clients

import (
	"cmp"
	"context"
	"encoding/base64"
	"math"
	"net/http"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

// retainedPageMax is the largest page of ListRetainedMessages, as with AWS IoT Core.
const retainedPageMax = 200

// retainedTopic is an entry of ListRetainedMessages.
type retainedTopic struct {
	Topic       string `json:"topic"`
	PayloadSize int    `json:"payloadSize"`
	QoS         int    `json:"qos"`
}

// retainedTopics answers ListRetainedMessages.
type retainedTopics struct {
	Topics    []retainedTopic `json:"retainedTopics" nullable:"false"`
	NextToken string          `json:"nextToken,omitempty"`
}

// retainedPayload answers GetRetainedMessage.
type retainedPayload struct {
	Topic   string `json:"topic"`
	Payload string `json:"payload" doc:"base64"`
	QoS     int    `json:"qos"`
}

// thingRetainedRoutes are the routes of AWS IoT Core for retained messages. As there, they are not for devices.
func (s *routes) thingRetainedRoutes() {
	add := func(role rbac.Role, op huma.Operation, handle func(context.Context, *httpapi.Params) (any, error)) {
		s.RegisterPlain(role, op, func(w http.ResponseWriter, r *http.Request, p *httpapi.Params) error {
			out, err := handle(r.Context(), p)
			if err != nil {
				s.FailThing(w, r, err)
				return nil
			}
			w.Header().Set("Content-Type", "application/json")
			_ = httpapi.MarshalBody(w, out) // the client is gone if this fails
			return nil
		})
	}
	add(rbac.Viewer, huma.Operation{
		OperationID: "list-retained-messages", Method: http.MethodGet, Path: "/retainedMessage", Summary: "List retained messages (AWS IoT Core ListRetainedMessages)",
		Parameters: []*huma.Param{httpapi.QueryParam("nextToken", "token from the previous page", httpapi.StringSchema()),
			httpapi.QueryParam("maxResults", "1 to 200", &huma.Schema{Type: huma.TypeInteger, Default: retainedPageMax})},
		Responses: map[string]*huma.Response{"200": httpapi.JSONResponse[retainedTopics](s.Server, "One page of results")},
	}, s.listRetainedTopics)
	add(rbac.Admin, huma.Operation{
		OperationID: "get-retained-message", Method: http.MethodGet, Path: retainedMessagePath, Summary: "Get a retained message (AWS IoT Core GetRetainedMessage)",
		Parameters: []*huma.Param{httpapi.PathParam("topic", "the topic, with %2F for each slash")},
		Responses:  map[string]*huma.Response{"200": httpapi.JSONResponse[retainedPayload](s.Server, "The message")},
	}, s.getRetainedPayload)
}

func (s *routes) listRetainedTopics(ctx context.Context, p *httpapi.Params) (any, error) {
	const all = "#"
	size, err := strconv.Atoi(cmp.Or(p.Query.Get("maxResults"), strconv.Itoa(retainedPageMax)))
	if err != nil || size < 1 || size > retainedPageMax {
		return nil, httpapi.Invalidf("maxResults must be 1 to %d", retainedPageMax)
	}
	q := RetainedQuery{Filter: all, Limit: size + 1}
	if cursor := p.Query.Get("nextToken"); cursor != "" {
		after, err := httpapi.DecodeCursor(httpapi.CursorRetained, all, cursor)
		if err != nil {
			return nil, httpapi.Invalidf("invalid nextToken: %v", err)
		}
		q.After = string(after)
	}
	list, next, err := httpapi.ListPage(ctx, s.Server, p, size, q, s.service.Retained, func(m *v1.RetainedMessage) string { return retainedCursor(all, m.Topic) })
	out := retainedTopics{make([]retainedTopic, len(list)), next}
	for i := range list {
		out.Topics[i] = retainedTopic{list[i].Topic, list[i].Bytes, list[i].QoS}
	}
	return out, err
}

func (s *routes) getRetainedPayload(ctx context.Context, p *httpapi.Params) (any, error) {
	topic := p.Path("topic")
	if strings.ContainsAny(topic, "+#") {
		return nil, httpapi.Invalidf("invalid topic %q: wildcards are not allowed", topic)
	}
	q := RetainedQuery{Filter: topic, Limit: 1, Payload: math.MaxInt32}
	list, _, err := httpapi.ListPage(ctx, s.Server, p, 1, q, s.service.Retained, func(*v1.RetainedMessage) string { return "" })
	if err != nil {
		return nil, err
	}
	if len(list) == 0 {
		return nil, httpapi.Problemf(http.StatusNotFound, "no message is retained on %s", topic)
	}
	m := &list[0]
	if m.Encoding == "" {
		m.Payload = base64.StdEncoding.EncodeToString([]byte(m.Payload))
	}
	return retainedPayload{m.Topic, m.Payload, m.QoS}, nil
}
