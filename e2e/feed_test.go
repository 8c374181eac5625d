package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// Failover, resizes, restores and the database are covered by the model-based test.
func TestFeedIsReadAndCommitted(t *testing.T) { testcluster.Simulate(t, testFeedIsReadAndCommitted) }

func testFeedIsReadAndCommitted(t *testing.T) {
	c := testcluster.Start(t)
	a, b := c.Nodes()[0], c.Nodes()[1]
	cl, ctx := clientOf(t, b), t.Context()
	fails(t, a, "sluice feed create billing", "feed", "read", "billing")
	fails(t, a, "invalid consumer name", "feed", "create", "two words")
	succeeds(t, a, "feed", "create", "billing")
	var lines strings.Builder
	for i := range 30 {
		fmt.Fprintf(&lines, `{"device_id":"feed-%d","timestamp":%d,"sensors":{"n":%d}}`+"\n", i%6, time.Now().UnixMilli()+int64(i), i)
	}
	post(t, a, lines.String())
	if got, err := cl.FeedConsumer(ctx, "billing"); err != nil || got.LagRecords < 30 || got.State != v1.FeedOK || len(got.Shards) != 3 {
		t.Errorf("consumer %+v, %v", got, err)
	}
	testenv.Eventually(t, "the lag is a metric", func() bool {
		metrics, _ := cl.Metrics(ctx)
		other, _ := clientOf(t, a).Metrics(ctx)
		third, _ := clientOf(t, c.Nodes()[2]).Metrics(ctx)
		return strings.Contains(string(slices.Concat(metrics, other, third)), `sluice_feed_lag_records{consumer="billing"}`)
	})

	values := map[string][]float64{}
	for line := range strings.Lines(succeeds(t, a, "feed", "read", "billing", "--commit", "--limit", "7") + succeeds(t, b, "feed", "read", "billing", "--commit")) {
		var r v1.FeedRecord
		if err := json.Unmarshal([]byte(line), &r); err != nil || len(r.ID) != 32 {
			t.Fatalf("%s: %v", line, err)
		}
		values[r.Device] = append(values[r.Device], float64(r.Value))
	}
	for i := range 6 {
		n := float64(i)
		if got := values[fmt.Sprint("feed-", i)]; !slices.Equal(got, []float64{n, n + 6, n + 12, n + 18, n + 24}) {
			t.Errorf("device %d has the values %v", i, got)
		}
	}
	wants(t, "consumers", succeeds(t, a, "feed", "consumers", "--format", "csv"), "billing,ok,0,0,")

	pages := make(chan v1.FeedPage, 1)
	go func() {
		page, err := cl.ReadFeed(ctx, "billing", client.FeedQuery{Wait: 50 * time.Second})
		if err != nil {
			t.Error(err)
		}
		pages <- page
	}()
	post(t, a, `{"device_id":"feed-0","sensors":{"mode":"<b>RUN</b>"}}`)
	page := <-pages
	if len(page.Records) != 1 || page.Records[0].Text == nil || *page.Records[0].Text != "<b>RUN</b>" {
		t.Fatalf("the waiting read returned %+v", page)
	}

	for _, q := range []client.FeedQuery{{Cursor: page.Cursor[:len(page.Cursor)-2]}, {Limit: 10_001}, {Wait: time.Hour}} {
		if _, err := cl.ReadFeed(ctx, "billing", q); !errors.Is(err, v1.ErrInvalid) {
			t.Errorf("%+v: %v, want a bad request", q, err)
		}
	}
	fails(t, a, "shards 0 to 2", "feed", "read", "billing", "--shards", "1,3")
	succeeds(t, a, "feed", "seek", "billing", "latest")
	if err := cl.CommitFeed(ctx, "billing", page.Cursor); !errors.Is(err, v1.ErrConflict) {
		t.Errorf("a commit from before the seek: %v", err)
	}
	wants(t, "accept-loss", succeeds(t, a, "feed", "accept-loss", "billing"), "no dropped records")
	succeeds(t, a, "feed", "delete", "billing")
	fails(t, a, "404", "feed", "delete", "billing")
}
