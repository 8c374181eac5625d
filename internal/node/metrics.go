package node

import (
	"math"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/sluice-iot/sluice/broker/ingest/backlog"
	"github.com/sluice-iot/sluice/internal/control/health"
)

var processStart = time.Now()

// registerHealth exports what the alert rules need beside the metrics of the packages. All is read when it is scraped.
func (n *node) registerHealth() {
	n.exporter = health.NewAlarmCollector(n.alarms)
	n.registry.MustRegister(n.exporter, &n.headroom)
	n.registry.MustRegister(&health.Collector{State: n.meta.State, Members: n.gossip.Members, RoundTrip: n.mux.RoundTrip})
	gauge := func(name, help string, value func() float64) {
		promauto.With(n.registry).NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, value)
	}
	disk := func(name, help string, ask func(dir string) int64) {
		gauge(name, help+" on the file system of node.data; NaN if not reported.", func() float64 {
			if v := ask(n.cfg.Node.Data); v >= 0 {
				return float64(v)
			}
			return math.NaN()
		})
	}
	disk("sluice_node_disk_size_bytes", "Total space (used and free)", backlog.Capacity)
	disk("sluice_node_disk_free_bytes", "Free space", backlog.Free)
	disk("sluice_node_disk_free_inodes", "Free inodes", backlog.Inodes)
	gauge("sluice_node_start_timestamp_seconds", "Start time of this process, unaffected by later clock changes.", func() float64 { return float64(processStart.UnixMilli()) / 1000 })
	gauge("sluice_node_alarms", "Alarms that this node contributes to the cluster status.", func() float64 { return float64(len(n.alarms.List())) })
	gauge("sluice_shard_flush_interval_seconds", "Configured time between flushes (flush.interval, or store.batch_window).",
		max(n.cfg.Flush.Interval, n.cfg.Store.BatchWindow).Seconds)
	gauge("sluice_shard_replicas_leading", "Shards that this node leads.", func() float64 { return float64(n.host.Leadership().Leading) })
	gauge("sluice_shard_replicas_leaderless", "Replicas on this node without a known leader.", func() float64 { return float64(n.host.Leadership().Leaderless) })
}
