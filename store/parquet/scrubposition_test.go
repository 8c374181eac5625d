package parquet

import (
	"context"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/background"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestScrubberContinuesAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const shards = 12
		s := newStore(t)
		for shard := range telemetry.ShardID(shards) {
			flushes(t, s, shard, 1)
		}
		last := s.Segments(shards - 1)[0]
		data, err := os.ReadFile(s.Path(last))
		if err != nil {
			t.Fatal(err)
		}
		flip(t, s.Path(last), data, len(data)/2)
		for restarts := 0; len(s.Missing(shards-1, 1)) == 0; restarts++ {
			if restarts == shards {
				t.Fatal("the damage in the last shard was not found")
			}
			s = open(t, copyOf(t, s))
			s.now = func() time.Time { return time.UnixMicro(t0).Add(2 * scrubAfter) }
			s.scrubPace = newPace(blockBytes) // a file takes a second or two
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			s.scrub(ctx, func() background.Load { return background.Calm })
			cancel()
			for shard := range telemetry.ShardID(shards - 1) {
				if len(s.Missing(shard, 1)) > 0 {
					t.Fatalf("the intact file of shard %d was set aside", shard)
				}
			}
			if restarts == 0 && len(s.Missing(shards-1, 1)) > 0 {
				t.Fatal("one run has checked all files")
			}
		}
	})
}
