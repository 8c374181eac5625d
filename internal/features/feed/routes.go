package feed

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/apitype"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/telemetry"
)

type routes struct {
	*httpapi.Server
	service *Service
}

// AddRoutes adds the routes of the feed to a server.
func AddRoutes(server *httpapi.Server, service *Service) {
	s := &routes{Server: server, service: service}
	s.feedRoutes()

	const consumer = feedPath + "/{name}"
	access := httpapi.Access{Action: rbac.PermitFeed}
	s.Admit(access, "GET", feedPath, consumer, consumer+"/records")
	s.Admit(access, "PUT", consumer)
	s.Admit(access, "POST", consumer+"/commit")
	s.SetPauseRule("GET "+consumer+"/records", httpapi.WaitsOnly)
	for _, change := range []string{"PUT " + consumer, "DELETE " + consumer, "POST " + consumer + "/seek", "POST " + consumer + "/accept-loss", "POST " + consumer + "/commit"} {
		s.SetRoleRule(change, roleForConsumer)
	}
}

const (
	feedPath         = "/api/v1/feed/consumers"
	feedLimitDefault = 1000
	feedWaitMax      = 50 * time.Second // proxies and clients give up after a minute
	// feedCommitBytesMax fits a cursor with a long device ID and sensor for each of 1,000 shards.
	feedCommitBytesMax = 1 << 20
)

// feedCommit is the request to commit a cursor.
type feedCommit struct {
	Name string `path:"name"`
	Body v1.FeedCommit
}

func (s *routes) feedRoutes() {
	f := s.service
	name := httpapi.PathParam("name", "consumer")
	start := &huma.Schema{Type: huma.TypeString, Enum: []any{v1.FeedEarliest, v1.FeedLatest}}
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "feed-consumers", Method: http.MethodGet, Path: feedPath, Summary: "List the consumers of the feed with their lag", DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, _ *httpapi.Params) (v1.FeedConsumerList, error) {
		list, err := f.Consumers(ctx)
		out := v1.FeedConsumerList{Consumers: make([]v1.FeedConsumer, len(list))}
		for i := range list {
			out.Consumers[i] = feedConsumerOf(&list[i], time.Now())
		}
		return out, err
	})
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "feed-consumer", Method: http.MethodGet, Path: feedPath + "/{name}", Summary: "Get a consumer of the feed with its lag",
		Parameters: []*huma.Param{name}, DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *httpapi.Params) (v1.FeedConsumer, error) {
		c, err := f.Consumer(ctx, p.Path("name"))
		return feedConsumerOf(&c, time.Now()), err
	})
	s.RegisterAction(rbac.Operator, huma.Operation{
		OperationID: "create-feed-consumer", Method: http.MethodPut, Path: feedPath + "/{name}", Summary: "Create a consumer of the feed; an existing one keeps its position",
		Parameters: []*huma.Param{name, httpapi.QueryParam("from", "where to start; default: latest", start)},
	}, func(ctx context.Context, p *httpapi.Params) error {
		return positionConsumer(ctx, p, "from", v1.FeedLatest, f.Create)
	})
	s.RegisterAction(rbac.Operator, huma.Operation{
		OperationID: "seek-feed-consumer", Method: http.MethodPost, Path: feedPath + "/{name}/seek", Summary: "Reposition a consumer of the feed, invalidating its cursors",
		Parameters: []*huma.Param{name, httpapi.Required(httpapi.QueryParam("to", "the new position", start))},
	}, func(ctx context.Context, p *httpapi.Params) error { return positionConsumer(ctx, p, "to", "", f.Seek) })
	s.RegisterAction(rbac.Operator, huma.Operation{
		OperationID: "delete-feed-consumer", Method: http.MethodDelete, Path: feedPath + "/{name}", Summary: "Delete a consumer of the feed", Parameters: []*huma.Param{name},
	}, func(ctx context.Context, p *httpapi.Params) error { return f.Delete(ctx, p.Path("name")) })
	httpapi.Register(s.Server, rbac.Operator, huma.Operation{
		OperationID: "accept-feed-loss", Method: http.MethodPost, Path: feedPath + "/{name}/accept-loss", Summary: "Move a consumer of the feed past records that are no longer stored",
		Parameters: []*huma.Param{name}, DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *httpapi.Params) (v1.FeedLoss, error) {
		shards, err := f.AcceptLoss(ctx, p.Path("name"))
		return v1.FeedLoss{Shards: httpapi.NotNil(shards)}, err
	})
	s.feedDataRoutes(name)
}

func (s *routes) feedDataRoutes(name *huma.Param) {
	ok := httpapi.JSONResponse[v1.FeedPage](s.Server, "The next records. With Accept: "+v1.FeedLines+", one record per line, with the cursor in "+v1.HeaderFeedCursor)
	ok.Content[v1.FeedLines] = &huma.MediaType{Schema: httpapi.StringSchema()}
	s.RegisterPlain(rbac.Viewer, huma.Operation{
		OperationID: "read-feed", Method: http.MethodGet, Path: feedPath + "/{name}/records", Summary: "Read the next records of a consumer, in order per device",
		Description: "Reading commits nothing. Returns 410 if unread records are no longer stored, and 409 if the cursor is from a discarded history or the consumer was repositioned.",
		Parameters: []*huma.Param{
			name, httpapi.QueryParam("cursor", "cursor of the previous page; default: the committed position", httpapi.StringSchema()),
			httpapi.QueryParam("limit", "maximum number of records, up to 10,000; default: 1,000", &huma.Schema{Type: huma.TypeInteger}),
			httpapi.QueryParam("wait", "how long to wait for the first record, up to 50s; default: 0s", httpapi.StringSchema()),
			httpapi.QueryParam("shards", "comma-separated shards to read, for parallel readers; default: all", httpapi.StringSchema()),
		}, Responses: map[string]*huma.Response{"200": ok},
	}, s.readFeed)

	commit := s.Operation(rbac.Operator, huma.Operation{
		OperationID: "commit-feed", Method: http.MethodPost, Path: feedPath + "/{name}/commit", Summary: "Durably record that a consumer has processed the records before a cursor",
		Description:   "Idempotent, and never moves a consumer back.",
		DefaultStatus: http.StatusNoContent, MaxBodyBytes: feedCommitBytesMax,
	})
	s.OmitFromAudit(commit.Method + " " + commit.Path) // commits are data, and would push everything else out of the audit log
	huma.Register(s.API, commit, func(ctx context.Context, in *feedCommit) (*struct{}, error) {
		cursor, err := ParseCursor(in.Body.Cursor)
		if err == nil {
			err = s.service.Commit(ctx, in.Name, cursor)
		}
		if err != nil {
			return nil, s.Problem(ctx, feedProblem(err))
		}
		return nil, nil
	})
}

func positionConsumer(ctx context.Context, p *httpapi.Params, param, fallback string, do func(context.Context, string, Start) error) error {
	value := fallback
	if p.Query.Has(param) {
		value = p.Query.Get(param)
	}
	if value != v1.FeedEarliest && value != v1.FeedLatest {
		return httpapi.Invalidf("invalid %s %.40q: use earliest or latest", param, value)
	}
	return do(ctx, p.Path("name"), value == v1.FeedEarliest)
}

func feedQuery(p *httpapi.Params) Query {
	q := Query{Consumer: p.Path("name"), Limit: feedLimitDefault}
	var err error
	if p.Query.Has("limit") {
		q.Limit = p.Limit(LimitMax)
	}
	if q.Cursor, err = ParseCursor(p.Query.Get("cursor")); err != nil {
		p.Problemf("%s", httpapi.WithoutKind(err, v1.ErrInvalid))
	}
	if wait := p.Query.Get("wait"); wait != "" {
		if q.Wait, err = time.ParseDuration(wait); err != nil || q.Wait < 0 || q.Wait > feedWaitMax {
			p.Problemf("invalid wait %.40q: use a duration from 0s to %v", wait, feedWaitMax)
		}
	}
	if list := p.Query.Get("shards"); list != "" {
		for text := range strings.SplitSeq(list, ",") {
			id, err := strconv.ParseUint(text, 10, 32)
			if err != nil {
				p.Problemf("invalid shard %.40q: use numbers separated by commas, such as 0,1,2", text)
				break
			}
			q.Shards = append(q.Shards, telemetry.ShardID(id))
		}
		slices.Sort(q.Shards)
		q.Shards = slices.Compact(q.Shards)
	}
	return q
}

// cursorHeaderMax is well below the limits of proxies on headers.
const cursorHeaderMax = 3000

func (s *routes) readFeed(w http.ResponseWriter, r *http.Request, p *httpapi.Params) error {
	q := feedQuery(p)
	if err := p.Err(); err != nil {
		return err
	}
	if !s.Streams.TryAcquire(1) { // a read may wait, so it must not hold up queries
		return &apitype.UnavailableError{Reason: "too many concurrent event streams and reads of the feed"}
	}
	defer s.Streams.Release(1)
	q.Interrupt = s.Closing
	page, err := s.service.Read(r.Context(), q)
	if err != nil {
		return feedProblem(err)
	}
	cursor := page.Cursor.String()
	var body []byte
	if r.Header.Get("Accept") == v1.FeedLines && len(cursor) <= cursorHeaderMax {
		w.Header().Set("Content-Type", v1.FeedLines)
		w.Header().Set(v1.HeaderFeedCursor, cursor)
		w.Header().Set(v1.HeaderFeedMore, strconv.FormatBool(page.More))
		body = appendRecords(nil, page.Records, '\n')
	} else {
		w.Header().Set("Content-Type", "application/json")
		body = bytes.TrimSuffix(appendRecords([]byte(`{"records":[`), page.Records, ','), []byte{','})
		body = fmt.Appendf(body, "],\"cursor\":%q,\"more\":%t}\n", cursor, page.More)
	}
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	_, _ = w.Write(body) // the client is gone if this fails
	return nil
}

func feedProblem(err error) error {
	switch {
	case errors.Is(err, ErrDropped):
		return httpapi.Problemf(http.StatusGone, "%v", err)
	case errors.Is(err, ErrForked), errors.Is(err, ErrStale):
		return httpapi.Problemf(http.StatusConflict, "%v", err)
	}
	return err
}

func feedConsumerOf(c *Consumer, now time.Time) v1.FeedConsumer {
	out := v1.FeedConsumer{Name: c.Name, State: v1.FeedOK, LagRecords: c.Records, LagSeconds: c.Lag(now).Round(time.Millisecond).Seconds()}
	switch {
	case len(c.Dropped) > 0:
		out.State = v1.FeedDropped
	case len(c.Missing) > 0:
		out.State = v1.FeedIncomplete
	case c.AtRisk(now):
		out.State = v1.FeedAtRisk
	}
	if !c.Expires.IsZero() {
		out.Expires = new(v1.Time(c.Expires.UnixMicro()))
	}
	for _, id := range slices.Sorted(maps.Keys(c.Shards)) {
		l := c.Shards[id]
		shard := v1.FeedConsumerShard{Shard: id, Index: l.Index, LagRecords: l.Records, Dropped: l.Dropped}
		if l.Oldest != 0 {
			shard.Oldest = new(v1.Time(l.Oldest))
		}
		out.Shards = append(out.Shards, shard)
	}
	return out
}

// roleForConsumer reserves the consumers of sinks, models and tables for admins.
func roleForConsumer(r *http.Request) rbac.Role {
	name, _, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, feedPath+"/"), "/")
	if Managed(name) {
		return rbac.Admin
	}
	return ""
}
