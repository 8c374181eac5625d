package rehearsal

import (
	"context"
	"math"
	"os"
	"path/filepath"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/lib/tlsfiles"
)

// Metrics that the checks read. The monitor measures logSize itself.
const (
	resident    = "process_resident_memory_bytes"
	liveMemory  = "sluice_memory_used_bytes"
	goroutines  = "go_goroutines"
	descriptors = "process_open_fds"
	cpuSeconds  = "process_cpu_seconds_total"
	logWritten  = "sluice_wal_written_bytes_total"
	tierRows    = "sluice_tier_rows"
	logSize     = "log_bytes"
)

// sample is the state of the cluster at one time.
type sample struct {
	at              time.Time
	nodes           [3]map[string]float64 // nil for a node that is down
	acked, p50, p99 float64               // since the previous sample; latencies are in milliseconds
	sunk            float64               // records so far
}

func (s *sample) value(node int, metric string) float64 {
	if v, ok := s.nodes[node][metric]; ok {
		return v
	}
	return math.NaN()
}

func (c *cluster) metrics(ctx context.Context, n *devcluster.Node) (map[string]float64, error) {
	conf, err := tlsfiles.Client(c.ca, "", "")
	if err != nil {
		return nil, err
	}
	api, err := client.New(client.Config{URL: n.URL(), TLS: conf, Token: c.token, Retries: -1})
	if err != nil {
		return nil, err
	}
	defer api.Close()
	return devcluster.Metrics(ctx, api)
}

// monitor takes samples, and records alarms and unexpected exits.
func (r *rehearsal) monitor(ctx context.Context) {
	for retry.Wait(ctx, min(r.share(1), 5*time.Second)) {
		latency := r.fleet.takeLatency()
		s := sample{
			at: time.Now(), acked: float64(latency.TotalCount()), sunk: float64(r.lake.records.Load()),
			p50: float64(latency.ValueAtQuantile(50)), p99: float64(latency.ValueAtQuantile(99)),
		}
		status, err := r.api.Status(ctx)
		r.journal.failed(ctx, "monitor", err)
		for _, a := range status.AlarmDetails {
			if unexpected(a) {
				r.journal.add(incident{time.Now(), string(a.Code), a.Text})
			}
		}
		for i, n := range r.Nodes() {
			if metrics, err := r.metrics(ctx, n); !r.journal.failed(ctx, "monitor", err) {
				r.disconnects.observe(s.at, n.ID, metrics)
				s.nodes[i] = map[string]float64{logSize: sizeOf(filepath.Join(n.Data, "wal"))}
				for _, name := range []string{resident, liveMemory, goroutines, descriptors, cpuSeconds, logWritten, tierRows} {
					s.nodes[i][name] = metrics[name]
				}
			}
		}
		r.samples = append(r.samples, s)
		if len(r.Exited()) > 0 {
			r.journal.add(incident{time.Now(), "exit", (<-r.Exited()).ID + " has exited"})
		}
	}
}

func sizeOf(dir string) (bytes float64) {
	entries, _ := os.ReadDir(dir) // a size of 0 fails the check
	for _, e := range entries {
		if info, err := e.Info(); err == nil {
			bytes += float64(info.Size())
		}
	}
	return bytes
}
