package v1

import (
	"github.com/sluice-iot/sluice/telemetry"
)

// Where a consumer of the feed starts.
const (
	FeedEarliest = "earliest"
	FeedLatest   = "latest"
)

// FeedRecord is one accepted reading. A text state has Text, and its Value is NaN (null in JSON).
type FeedRecord struct {
	ID       string            `json:"id" doc:"identifies the reading by device, time, sensor and value; the same on every delivery"`
	Device   string            `json:"device_id"`
	Time     Time              `json:"time"`
	Sensor   string            `json:"sensor" example:"temperature"`
	Value    Float             `json:"value" example:"21.52"`
	Text     *string           `json:"text,omitempty" doc:"text state; value is null"`
	Status   telemetry.Status  `json:"status,omitempty" enum:"bad,stale,uncertain" doc:"quality reported by the source; absent if good"`
	Score    float32           `json:"score" example:"0.13"`
	Quality  telemetry.Quality `json:"quality,omitempty" doc:"bit set, as in a reading"`
	Received Time              `json:"received"`
}

// FeedPage answers GET /api/v1/feed/consumers/{name}/records.
type FeedPage struct {
	Records []FeedRecord `json:"records" nullable:"false"`
	Cursor  string       `json:"cursor" doc:"position after these records, for the next read and for a commit"`
	More    bool         `json:"more" doc:"false if the end of the feed is reached"`
}

// FeedCommit is the body of POST /api/v1/feed/consumers/{name}/commit.
type FeedCommit struct {
	Cursor string `json:"cursor" minLength:"1"`
}

// FeedConsumer describes a consumer by the records after its committed position.
type FeedConsumer struct {
	Name       string              `json:"name"`
	State      string              `json:"state" enum:"ok,at_risk,dropped,incomplete" doc:"at_risk: lags by more than half of the retention; dropped: unread records are gone; incomplete: some shards lack the consumer, so create or delete it again"`
	LagRecords uint64              `json:"lag_records" doc:"can include duplicates and deleted readings"`
	LagSeconds float64             `json:"lag_seconds" doc:"age of the oldest uncommitted record"`
	Expires    *Time               `json:"expires,omitempty" doc:"when retention may drop that record"`
	Shards     []FeedConsumerShard `json:"shards" nullable:"false"`
}

// The states of a FeedConsumer.
const (
	FeedOK         = "ok"
	FeedAtRisk     = "at_risk"
	FeedDropped    = "dropped"
	FeedIncomplete = "incomplete"
)

// FeedConsumerShard is the position of a consumer in one shard.
type FeedConsumerShard struct {
	Shard      telemetry.ShardID `json:"shard"`
	Index      uint64            `json:"index" doc:"log entry up to which the consumer has committed"`
	LagRecords uint64            `json:"lag_records"`
	Oldest     *Time             `json:"oldest,omitempty" doc:"receive time of the first uncommitted record"`
	Dropped    bool              `json:"dropped,omitempty" doc:"unread records are gone"`
}

// FeedConsumerList answers GET /api/v1/feed/consumers.
type FeedConsumerList struct {
	Consumers []FeedConsumer `json:"consumers" nullable:"false"`
}

// FeedLoss answers POST /api/v1/feed/consumers/{name}/accept-loss.
type FeedLoss struct {
	Shards []telemetry.ShardID `json:"shards" nullable:"false" doc:"shards in which dropped records were skipped"`
}

// A read of the feed that accepts only FeedLines gets one record per line, and the other members of a FeedPage in two headers. If the
// cursor is too long for a header, it gets the FeedPage.
const (
	FeedLines        = "application/x-ndjson"
	HeaderFeedCursor = "Sluice-Feed-Cursor"
	HeaderFeedMore   = "Sluice-Feed-More"
)
