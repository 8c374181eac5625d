package server

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/features/feed"
	"github.com/sluice-iot/sluice/telemetry"
)

// Feed delivers accepted readings to named consumers. It is implemented by *consumers.Service, which has the contracts.
type Feed interface {
	Create(ctx context.Context, consumer string, from feed.Start) error
	Seek(ctx context.Context, consumer string, to feed.Start) error
	Delete(ctx context.Context, consumer string) error
	AcceptLoss(ctx context.Context, consumer string) ([]telemetry.ShardID, error)
	Consumers(context.Context) ([]feed.Consumer, error)
	Consumer(ctx context.Context, name string) (feed.Consumer, error)
	Read(context.Context, feed.Query) (feed.Page, error)
	Commit(ctx context.Context, consumer string, cursor feed.Cursor) error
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

// namesManagedConsumer reports whether a request is about the consumer of a sink or model, which only admins may change.
func namesManagedConsumer(r *http.Request) bool {
	rest, ok := strings.CutPrefix(r.URL.Path, feedPath+"/")
	name, _, _ := strings.Cut(rest, "/")
	return ok && feed.Managed(name)
}

func (s *Server) feedRoutes() {
	f := s.backend.Feed
	if f == nil {
		return
	}
	name := pathParam("name", "consumer")
	start := &huma.Schema{Type: huma.TypeString, Enum: []any{v1.FeedEarliest, v1.FeedLatest}}
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "feed-consumers", Method: http.MethodGet, Path: feedPath, Summary: "List the consumers of the feed with their lag", DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, _ *params) (v1.FeedConsumerList, error) {
		list, err := f.Consumers(ctx)
		out := v1.FeedConsumerList{Consumers: make([]v1.FeedConsumer, len(list))}
		for i := range list {
			out.Consumers[i] = feedConsumerOf(&list[i], time.Now())
		}
		return out, err
	})
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "feed-consumer", Method: http.MethodGet, Path: feedPath + "/{name}", Summary: "Get a consumer of the feed with its lag",
		Parameters: []*huma.Param{name}, DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *params) (v1.FeedConsumer, error) {
		c, err := f.Consumer(ctx, p.path("name"))
		return feedConsumerOf(&c, time.Now()), err
	})
	s.act(rbac.Operator, huma.Operation{
		OperationID: "create-feed-consumer", Method: http.MethodPut, Path: feedPath + "/{name}", Summary: "Create a consumer of the feed; an existing one keeps its position",
		Parameters: []*huma.Param{name, queryParam("from", "where to start; default: latest", start)},
	}, func(ctx context.Context, p *params) error {
		return positionConsumer(ctx, p, "from", v1.FeedLatest, f.Create)
	})
	s.act(rbac.Operator, huma.Operation{
		OperationID: "seek-feed-consumer", Method: http.MethodPost, Path: feedPath + "/{name}/seek", Summary: "Reposition a consumer of the feed, invalidating its cursors",
		Parameters: []*huma.Param{name, required(queryParam("to", "the new position", start))},
	}, func(ctx context.Context, p *params) error { return positionConsumer(ctx, p, "to", "", f.Seek) })
	s.act(rbac.Operator, huma.Operation{
		OperationID: "delete-feed-consumer", Method: http.MethodDelete, Path: feedPath + "/{name}", Summary: "Delete a consumer of the feed", Parameters: []*huma.Param{name},
	}, func(ctx context.Context, p *params) error { return f.Delete(ctx, p.path("name")) })
	register(s, rbac.Operator, huma.Operation{
		OperationID: "accept-feed-loss", Method: http.MethodPost, Path: feedPath + "/{name}/accept-loss", Summary: "Move a consumer of the feed past records that are no longer stored",
		Parameters: []*huma.Param{name}, DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *params) (v1.FeedLoss, error) {
		shards, err := f.AcceptLoss(ctx, p.path("name"))
		return v1.FeedLoss{Shards: notNil(shards)}, err
	})
	s.feedDataRoutes(name)
}

func (s *Server) feedDataRoutes(name *huma.Param) {
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "read-feed", Method: http.MethodGet, Path: feedPath + "/{name}/records", Summary: "Read the next records of a consumer, in order per device",
		Description: "Reading commits nothing. Returns 410 if unread records are no longer stored, and 409 if the cursor is from a discarded history or the consumer was repositioned.",
		Parameters: []*huma.Param{
			name, queryParam("cursor", "cursor of the previous page; default: the committed position", stringSchema()),
			queryParam("limit", "maximum number of records, up to 10,000; default: 1,000", &huma.Schema{Type: huma.TypeInteger}),
			queryParam("wait", "how long to wait for the first record, up to 50s; default: 0s", stringSchema()),
			queryParam("shards", "comma-separated shards to read, for parallel readers; default: all", stringSchema()),
		}, DefaultStatus: http.StatusOK,
	}, s.readFeed)

	commit := s.operation(rbac.Operator, huma.Operation{
		OperationID: "commit-feed", Method: http.MethodPost, Path: feedPath + "/{name}/commit", Summary: "Durably record that a consumer has processed the records before a cursor",
		Description:   "Idempotent, and never moves a consumer back.",
		DefaultStatus: http.StatusNoContent, MaxBodyBytes: feedCommitBytesMax,
	})
	delete(s.acts, commit.Method+" "+commit.Path) // commits are data, and would push everything else out of the audit log
	huma.Register(s.huma, commit, func(ctx context.Context, in *feedCommit) (*struct{}, error) {
		cursor, err := feed.ParseCursor(in.Body.Cursor)
		if err == nil {
			err = s.backend.Feed.Commit(ctx, in.Name, cursor)
		}
		if err != nil {
			return nil, s.problem(ctx, feedProblem(err))
		}
		return nil, nil
	})
}

func positionConsumer(ctx context.Context, p *params, param, fallback string, do func(context.Context, string, feed.Start) error) error {
	value := fallback
	if p.query.Has(param) {
		value = p.query.Get(param)
	}
	if value != v1.FeedEarliest && value != v1.FeedLatest {
		return invalid("invalid %s %.40q: use earliest or latest", param, value)
	}
	return do(ctx, p.path("name"), value == v1.FeedEarliest)
}

func feedQuery(p *params) feed.Query {
	q := feed.Query{Consumer: p.path("name"), Limit: feedLimitDefault}
	var err error
	if p.query.Has("limit") {
		q.Limit = p.limit(feed.LimitMax)
	}
	if q.Cursor, err = feed.ParseCursor(p.query.Get("cursor")); err != nil {
		p.problem("%s", withoutKind(err, v1.ErrInvalid))
	}
	if wait := p.query.Get("wait"); wait != "" {
		if q.Wait, err = time.ParseDuration(wait); err != nil || q.Wait < 0 || q.Wait > feedWaitMax {
			p.problem("invalid wait %.40q: use a duration from 0s to %v", wait, feedWaitMax)
		}
	}
	if list := p.query.Get("shards"); list != "" {
		for text := range strings.SplitSeq(list, ",") {
			id, err := strconv.ParseUint(text, 10, 32)
			if err != nil {
				p.problem("invalid shard %.40q: use numbers separated by commas, such as 0,1,2", text)
				break
			}
			q.Shards = append(q.Shards, telemetry.ShardID(id))
		}
		slices.Sort(q.Shards)
		q.Shards = slices.Compact(q.Shards)
	}
	return q
}

func (s *Server) readFeed(ctx context.Context, p *params) (v1.FeedPage, error) {
	q := feedQuery(p)
	if err := p.err(); err != nil {
		return v1.FeedPage{}, err
	}
	if !s.streams.TryAcquire(1) { // a read may wait, so it must not hold up queries
		return v1.FeedPage{}, &UnavailableError{Reason: "too many concurrent event streams and reads of the feed"}
	}
	defer s.streams.Release(1)
	q.Interrupt = s.closing
	page, err := s.backend.Feed.Read(ctx, q)
	if err != nil {
		return v1.FeedPage{}, feedProblem(err)
	}
	out := v1.FeedPage{Records: make([]v1.FeedRecord, len(page.Records)), Cursor: page.Cursor.String(), More: page.More}
	for i := range page.Records {
		out.Records[i] = feed.WireRecord(&page.Records[i])
	}
	return out, nil
}

func feedProblem(err error) error {
	switch {
	case errors.Is(err, feed.ErrDropped):
		return newProblem(http.StatusGone, "%v", err)
	case errors.Is(err, feed.ErrForked), errors.Is(err, feed.ErrStale):
		return newProblem(http.StatusConflict, "%v", err)
	}
	return err
}

func feedConsumerOf(c *feed.Consumer, now time.Time) v1.FeedConsumer {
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
