package v1

import (
	"encoding/json"

	"github.com/sluice-iot/sluice/telemetry"
)

// DeadLetter is a row that the database refused, or the record of a range whose
// rows are gone.
type DeadLetter struct {
	ID        int64             `json:"id"`
	Created   Time              `json:"created"`
	Shard     telemetry.ShardID `json:"shard"`
	FromIndex uint64            `json:"from_index" doc:"start of the batch's log range, exclusive"`
	ToIndex   uint64            `json:"to_index" doc:"inclusive"`
	Kind      string            `json:"kind" enum:"reading,device,anomaly,lost"`
	Device    string            `json:"device_id"`
	SQLState  string            `json:"sqlstate"`
	Reason    string            `json:"reason" doc:"error message from the database"`
	Content   json.RawMessage   `json:"content" doc:"the complete row. For a reading, message_id and message identify the original message. A message with more than 64 readings appears only in its first dead letter on a page, and in full at /api/v1/deadletters/{id}"`
}

// DeadLetterList answers GET /api/v1/deadletters, newest first.
type DeadLetterList struct {
	DeadLetters []DeadLetter `json:"deadletters" nullable:"false"`
	Next        string       `json:"next,omitempty" doc:"cursor for the next page; absent on the last page"`
}
