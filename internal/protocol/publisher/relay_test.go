package publisher

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
)

func TestRelayRepeatsAFailedBatchAndRetriesAfterQuota(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sent []string
		relay := func(_ context.Context, _ string, batch []Message) ([]Ack, error) {
			if len(batch) == 0 {
				return nil, nil
			}
			switch sent = append(sent, fmt.Sprint(batch[0].PacketID, batch[0].Dup)); len(sent) {
			case 1:
				return nil, errors.New("connection reset")
			case 2:
				return []Ack{{Reason: reasonQuota}}, nil
			}
			return []Ack{{}}, nil
		}
		p, err := New(slog.New(slog.DiscardHandler), Config{Relay: relay, ClientID: "c", FirstPacketID: 7})
		if err != nil {
			t.Fatal(err)
		}
		var result Result
		err = p.Publish(t.Context(), "devices/d/telemetry", []byte("{}"), func(r Result) { result = r })
		if err = errors.Join(err, p.Flush(t.Context()), p.Close()); err != nil || !result.OK() || !slices.Equal(sent, []string{"7 false", "7 true", "7 false"}) {
			t.Errorf("sent %q, result %+v, %v", sent, result, err)
		}
	})
}
