package quarantine

import (
	"context"
	"errors"
	"slices"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/shard/device/quarantine"
	"github.com/sluice-iot/sluice/telemetry"
)

// oneShard implements Store.
type oneShard struct{ quarantine []quarantine.Message }

func (c *oneShard) Quarantined(context.Context) (map[telemetry.ShardID][]quarantine.Message, error) {
	return map[telemetry.ShardID][]quarantine.Message{1: slices.Clone(c.quarantine)}, nil
}

func (c *oneShard) RemoveQuarantined(_ context.Context, _ telemetry.ShardID, ids ...uint64) error {
	c.quarantine = slices.DeleteFunc(c.quarantine, func(m quarantine.Message) bool { return slices.Contains(ids, m.ID) })
	return nil
}

// answering gives every publish one result.
func answering(result telemetry.Result) func(*telemetry.Publish, func(telemetry.Result)) {
	return func(_ *telemetry.Publish, done func(telemetry.Result)) { done(result) }
}

func TestBulkReplayContinuesPastInvalidMessages(t *testing.T) {
	c := &oneShard{}
	for id := range uint64(700) {
		c.quarantine = append(c.quarantine, quarantine.Message{ID: id + 1, Device: "d1", Payload: []byte(`{"sensors":{"t":1}}`)})
	}
	c.quarantine[0].Payload = []byte("{")
	c.quarantine[1].Payload = nil // a note
	c.quarantine[2].Device = "d2"
	b := &Service{Store: c, Replay: func(*telemetry.Publish) bool { return false }}
	b.Publish = answering(telemetry.Result{Applied: 1})
	q := QuarantineQuery{Device: "d1", To: 1, Limit: 400}
	first, next, err := b.ReplayQuarantined(t.Context(), q)
	if err != nil || next == nil || first.Replayed != 399 || first.Kept != 1 || c.quarantine[3].ID != 403 {
		t.Fatalf("got %+v, %v, %v, want the oldest 399 replayed and 1 kept", first, next, err)
	}
	q.After = next
	rest, next, err := b.ReplayQuarantined(t.Context(), q)
	if err != nil || next != nil || rest.Replayed != 298 || rest.Kept != 0 || len(c.quarantine) != 3 {
		t.Errorf("got %+v, %v, %v with %d left, want 298 replayed and 3 left", rest, next, err, len(c.quarantine))
	}
}

func TestAMessageLeavesTheQuarantineOnlyWhenItIsStored(t *testing.T) {
	c := &oneShard{}
	c.quarantine = []quarantine.Message{{ID: 7, Device: "d1", Payload: []byte(`{"sensors":`)}}
	b := &Service{Store: c, Replay: func(*telemetry.Publish) bool { return false }}
	replay := func(payload string, outcome telemetry.Result) telemetry.Result {
		t.Helper()
		b.Publish = answering(outcome)
		var body []byte
		if payload != "" {
			body = []byte(payload)
		}
		got, err := b.ReplayQuarantine(t.Context(), "1-7", body)
		if err != nil {
			t.Fatal(err)
		}
		return got
	}
	good := `{"sensors":{"t":1}}`
	if got := replay("", telemetry.Result{Applied: 1}); got.Quarantined != 1 {
		t.Errorf("as bad as it was: %+v", got)
	}
	if got := replay(good, telemetry.Result{Refused: 1}); got.Refused != 1 || len(c.quarantine) != 1 {
		t.Errorf("refused: %+v, %d are left", got, len(c.quarantine))
	}
	if got := replay(good, telemetry.Result{Applied: 1}); got.Applied != 1 || len(c.quarantine) != 0 {
		t.Errorf("applied: %+v, %d are left", got, len(c.quarantine))
	}
	for _, id := range []string{"1-7", "7", "x-y"} {
		if err := b.DropQuarantine(t.Context(), id); !errors.Is(err, v1.ErrNotFound) {
			t.Errorf("drop %s: %v", id, err)
		}
	}
}
