package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

const feedPath = "/api/v1/feed/consumers"

func consumerPath(name string) string { return feedPath + "/" + url.PathEscape(name) }

// ErrFeedDropped reports that unread records of a consumer are no longer stored, see [Client.AcceptFeedLoss].
var ErrFeedDropped = errors.New("unread records were dropped")

// CreateFeedConsumer adds a consumer that starts at v1.FeedEarliest or v1.FeedLatest. An existing one keeps its position.
func (c *Client) CreateFeedConsumer(ctx context.Context, name, from string) error {
	_, err := ask[struct{}](ctx, c, &call{method: http.MethodPut, path: consumerPath(name), query: url.Values{"from": {from}}})
	return err
}

// SeekFeedConsumer moves a consumer to v1.FeedEarliest or v1.FeedLatest, which invalidates its cursors.
func (c *Client) SeekFeedConsumer(ctx context.Context, name, to string) error {
	_, err := ask[struct{}](ctx, c, &call{method: http.MethodPost, path: consumerPath(name) + "/seek", query: url.Values{"to": {to}}})
	return err
}

// DeleteFeedConsumer removes a consumer.
func (c *Client) DeleteFeedConsumer(ctx context.Context, name string) error {
	return c.act(ctx, http.MethodDelete, consumerPath(name))
}

// AcceptFeedLoss moves a consumer past records that are no longer stored, and returns the shards that had any.
func (c *Client) AcceptFeedLoss(ctx context.Context, name string) ([]v1.ShardID, error) {
	loss, err := ask[v1.FeedLoss](ctx, c, &call{method: http.MethodPost, path: consumerPath(name) + "/accept-loss", once: true})
	return loss.Shards, err
}

// FeedConsumers lists the consumers with their lag.
func (c *Client) FeedConsumers(ctx context.Context) ([]v1.FeedConsumer, error) {
	list, err := get[v1.FeedConsumerList](ctx, c, feedPath, nil)
	return list.Consumers, err
}

// FeedConsumer describes one consumer.
func (c *Client) FeedConsumer(ctx context.Context, name string) (v1.FeedConsumer, error) {
	return get[v1.FeedConsumer](ctx, c, consumerPath(name), nil)
}

// FeedQuery selects the next records of a consumer.
type FeedQuery struct {
	Cursor string        // of the previous page; "" is the committed position
	Limit  int           // 0 is the server's default
	Wait   time.Duration // for the first record, at most 50 s
	Shards []v1.ShardID  // nil reads all
}

// ReadFeed returns the next records of a consumer and commits nothing. The error is ErrFeedDropped if unread records are
// gone, and v1.ErrConflict if the cursor is no longer valid; a read without it then continues from the committed position.
func (c *Client) ReadFeed(ctx context.Context, name string, q FeedQuery) (v1.FeedPage, error) {
	return get[v1.FeedPage](ctx, c, consumerPath(name)+"/records", q.values())
}

// ReadFeedLines is ReadFeed with one line of JSON for each record, instead of the records of the page. It is several times as fast.
func (c *Client) ReadFeedLines(ctx context.Context, name string, q FeedQuery) (lines []byte, page v1.FeedPage, _ error) {
	res, err := c.do(ctx, &call{method: http.MethodGet, path: consumerPath(name) + "/records", query: q.values(), header: http.Header{"Accept": {v1.FeedLines}}})
	if err != nil {
		return nil, page, err
	}
	defer res.Body.Close()
	if page.Cursor = res.Header.Get(v1.HeaderFeedCursor); page.Cursor != "" {
		page.More = res.Header.Get(v1.HeaderFeedMore) == "true"
		lines, err = io.ReadAll(res.Body)
		return lines, page, err
	}
	var whole struct {
		v1.FeedPage
		Records []json.RawMessage `json:"records"`
	}
	err = json.NewDecoder(res.Body).Decode(&whole)
	for _, record := range whole.Records {
		lines = append(append(lines, record...), '\n')
	}
	return lines, whole.FeedPage, err
}

func (q *FeedQuery) values() url.Values {
	v := url.Values{}
	if q.Cursor != "" {
		v.Set("cursor", q.Cursor)
	}
	if q.Limit != 0 {
		v.Set("limit", strconv.Itoa(q.Limit))
	}
	if q.Wait != 0 {
		v.Set("wait", q.Wait.String())
	}
	if len(q.Shards) > 0 {
		ids := make([]string, len(q.Shards))
		for i, id := range q.Shards {
			ids[i] = strconv.FormatUint(uint64(id), 10)
		}
		v.Set("shards", strings.Join(ids, ","))
	}
	return v
}

// CommitFeed durably records that a consumer has processed the records before a cursor.
func (c *Client) CommitFeed(ctx context.Context, name, cursor string) error {
	body, err := json.Marshal(v1.FeedCommit{Cursor: cursor})
	if err != nil {
		return fmt.Errorf("encode commit: %w", err)
	}
	_, err = ask[struct{}](ctx, c, &call{method: http.MethodPost, path: consumerPath(name) + "/commit", body: body, header: http.Header{"Content-Type": {"application/json"}}})
	return err
}
