package busy

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/bench/mqtt"
)

const phase = 4 * time.Second

// probe publishes about 30 times a second for a phase, and returns the latencies in milliseconds.
func probe(b *testing.B, c *client) (took []float64) {
	for end := time.Now().Add(phase); time.Now().Before(end); {
		began := time.Now()
		must(b, c.send(mqtt.V311.AppendPublish(nil, 1, "devices/quiet/telemetry", []byte(`{"sensors":{"v":1}}`), false), 1))
		took = append(took, time.Since(began).Seconds()*1e3)
		time.Sleep(time.Until(began.Add(20*time.Millisecond + rand.N(30*time.Millisecond))))
	}
	return took
}

func quantile(values []float64, share float64) float64 {
	slices.Sort(values)
	return values[int(share*float64(len(values)))]
}

// BenchmarkQuietBesideBusy has three phases in each round: the quiet client alone, the busy one alone, and both.
func BenchmarkQuietBesideBusy(b *testing.B) {
	for _, c := range []struct {
		name      string
		load      load
		quietNode int
	}{{"backlog", backlog, 0}, {"backlog-on-another-node", backlog, 1}, {"flood", flood, 0}} {
		b.Run(c.name, func(b *testing.B) {
			nodes := startCluster(b).nodes
			quiet, err := dial(nodes[c.quietNode], "quiet")
			must(b, err)
			defer quiet.Close()
			var idle, beside, rateAlone, rateBeside []float64
			for b.Loop() {
				idle = append(idle, probe(b, quiet)...)
				acked, stop := c.load.start(b, nodes[0], "busy")
				time.Sleep(phase)
				alone := acked.Load()
				beside = append(beside, probe(b, quiet)...)
				rateAlone = append(rateAlone, float64(alone)/phase.Seconds())
				rateBeside = append(rateBeside, float64(acked.Load()-alone)/phase.Seconds())
				stop()
				time.Sleep(phase / 2)
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(quantile(idle, 0.5), "idle-p50-ms")
			b.ReportMetric(quantile(beside, 0.5), "beside-p50-ms")
			b.ReportMetric(quantile(beside, 0.9), "beside-p90-ms")
			b.ReportMetric(quantile(rateAlone, 0.5), "alone-msg/s")
			b.ReportMetric(quantile(rateBeside, 0.5), "beside-msg/s")
		})
	}
}
