package live

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

// calls are the shards as a relay sees them: shard 7 has the group, whose leader answers from the third time on.
type calls struct {
	Shards
	got  []telemetry.ShardID
	when []time.Duration
	from time.Time
}

func (c *calls) Of(string) telemetry.ShardID { return 7 }

func (c *calls) Call(_ context.Context, id telemetry.ShardID, _ []byte) ([]byte, error) {
	c.got, c.when = append(c.got, id), append(c.when, time.Since(c.from))
	switch len(c.got) {
	case 1:
		return nil, errors.New("no leader")
	case 2:
		return nil, nil // the group is not sure of its id yet
	}
	return []byte("7-1-w0"), nil
}

// TestAPartIsOfferedUntilItsGroupHasIt, once a second, and then its shard hears of that.
func TestAPartIsOfferedUntilItsGroupHasIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &calls{from: time.Now()}
		a, err := New(slog.New(slog.DiscardHandler), prometheus.NewRegistry(), Config{}, Deps{Shards: c})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go a.Run(ctx)
		for len(c.got) < 4 && time.Since(c.from) < time.Minute { // as the leader of shard 3 does, until it hears
			a.Relay([]anomalies.Part{{Shard: 3, Number: 1, Index: 12}})
			time.Sleep(250 * time.Millisecond)
			synctest.Wait()
		}
		if want := []telemetry.ShardID{7, 7, 7, 3}; !slices.Equal(c.got, want) || c.when[1] < time.Second || c.when[2] < 2*time.Second {
			t.Errorf("called %v after %v, want %v, a second between", c.got, c.when, want)
		}
	})
}
