package partial

import (
	"cmp"
	"fmt"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/e2e/faults/zones"
)

func TestUniformConditionsGiveNoVerdict(t *testing.T) {
	binary(t)
	duration, err := time.ParseDuration(cmp.Or(os.Getenv("PARTIAL_DURATION"), "10m"))
	if err != nil {
		t.Fatal(err)
	}
	t.Run("distant-zones", func(t *testing.T) {
		r := newRig(t, 3, false)
		for from := range r.nodes {
			for to := range r.nodes {
				r.net.Limit(from, to, zones.Link{Delay: 2 * time.Millisecond})
			}
		}
		t.Logf("%+v", r.measure(duration))
		r.requireNoVerdict()
	})
	t.Run("overload", func(t *testing.T) {
		r := newRig(t, 3, false)
		load := bench.Load{Connections: 60, Window: 256} // without a limit on the rate
		for _, n := range r.nodes {
			load.Addrs = append(load.Addrs, n.MQTT)
		}
		began := time.Now()
		var acked atomic.Int64
		load.Acked = func(string, uint64) { acked.Add(1) }
		for round := 0; time.Since(began) < duration; round++ { // publishes that time out close their connections
			load.Prefix = fmt.Sprint("round", round)
			load.Duration = min(time.Minute, duration)
			if _, err := bench.Run(t.Context(), load); err != nil {
				t.Logf("round %d: %.80q", round, err)
				time.Sleep(time.Second)
			}
		}
		r.requireNoVerdict()
		if acked.Load() == 0 {
			t.Error("no message of the load was acknowledged")
		}
		service, err := r.clients.Measure(began, time.Now())
		r.must(err)
		t.Logf("%d messages of the load; %+v", acked.Load(), service)
	})
}
