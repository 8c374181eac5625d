package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/testing/testcluster"
)

// BenchmarkResize is the pause when 24 shards with 100,000 devices of four sensors become 48, and 24 again.
func BenchmarkResize(b *testing.B) {
	const devices, batch = 100_000, 5000
	ctx := b.Context()
	cl, err := testcluster.Start(b).Nodes()[0].Client()
	if err != nil {
		b.Fatal(err)
	}
	defer cl.Close()
	for first := 0; first < devices; first += batch {
		var lines strings.Builder
		for i := first; i < first+batch; i++ {
			fmt.Fprintf(&lines, `{"device_id":"meter-%d","timestamp":%d,"sensors":{"a":%d,"b":2.5,"c":3,"d":4},"metadata":{"model":"m1"}}`+"\n", i, time.Now().UnixMilli(), i%97)
		}
		if _, err := cl.Publish(ctx, []byte(lines.String()), ""); err != nil {
			b.Fatal(err)
		}
	}
	resize := func(to int, name string) {
		if err := cl.Resize(ctx, to); err != nil {
			b.Fatal(err)
		}
		for ctx.Err() == nil {
			time.Sleep(100 * time.Millisecond)
			if s, err := cl.Sharding(ctx, 0); err == nil && s.Resize == nil && s.PauseMillis > 0 {
				if s, err = cl.Sharding(ctx, to); err != nil || s.Shards != to || s.Plan.All.Devices != devices {
					b.Fatalf("%+v, %+v: %v", s, s.Plan, err)
				}
				b.ReportMetric(float64(s.PauseMillis), name)
				return
			}
		}
	}
	for b.Loop() {
		resize(48, "ms/split")
		resize(24, "ms/merge")
	}
}
