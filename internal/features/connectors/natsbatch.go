package connectors

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/nats-io/nats.go/jetstream"
)

// writeAtomic sends a round as an atomic batch, which the stream stores entirely or not at all. After a refusal, for
// example of a duplicate, the next round sends single messages and so finds the cause.
func (w *natsWriter) writeAtomic(ctx context.Context, round []*outgoing) error {
	ctx, cancel := context.WithTimeout(ctx, batchTimeout)
	defer cancel()
	var ack struct {
		Count int                 `json:"count"`
		Error *jetstream.APIError `json:"error"`
	}
	batch := rand.Text()
	for i, m := range round {
		msg := w.encode(m)
		msg.Header.Set("Nats-Batch-Id", batch)
		msg.Header.Set("Nats-Batch-Sequence", strconv.Itoa(i+1))
		if i < len(round)-1 {
			if err := w.conn.PublishMsg(msg); err != nil {
				return err
			}
			continue
		}
		msg.Header.Set("Nats-Batch-Commit", "1")
		reply, err := w.conn.RequestMsgWithContext(ctx, msg)
		if err != nil {
			return err
		}
		if err := json.Unmarshal(reply.Data, &ack); err != nil {
			return fmt.Errorf("decode the acknowledgement of a batch: %w", err)
		}
	}
	if ack.Error != nil || ack.Count != len(round) {
		w.depth = 1
		return nil
	}
	for _, m := range round {
		m.stored = true
	}
	w.depth = min(2*w.depth, roundMessagesMax)
	return nil
}
