package flush

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// metrics of all flushers of a node. They count as the shard package's, which is where
// an operator looks for them.
type metrics struct {
	rows             prometheus.Counter
	seconds          prometheus.Histogram
	errors           prometheus.Counter
	late             prometheus.Counter
	backlog          prometheus.Counter
	gaps             prometheus.Counter
	fallbacks        prometheus.Counter
	digestMismatches prometheus.Counter
	repeats          prometheus.Counter
}

func newMetrics(reg prometheus.Registerer) *metrics {
	f := promauto.With(reg)
	return &metrics{
		rows:             f.NewCounter(prometheus.CounterOpts{Name: "sluice_shard_flush_rows_total", Help: "Rows written to the store by this node."}),
		seconds:          f.NewHistogram(prometheus.HistogramOpts{Name: "sluice_shard_flush_duration_seconds", Help: "Time from the first row gathered to the batch durable in the store.", Buckets: prometheus.ExponentialBuckets(0.002, 2, 14)}),
		errors:           f.NewCounter(prometheus.CounterOpts{Name: "sluice_shard_flush_errors_total", Help: "Failed flushes. They are retried."}),
		late:             f.NewCounter(prometheus.CounterOpts{Name: "sluice_shard_flush_late_rows_total", Help: "Rows written through the late lane."}),
		backlog:          f.NewCounter(prometheus.CounterOpts{Name: "sluice_shard_flush_backlog_rows_total", Help: "Rows written through the backlog lane."}),
		gaps:             f.NewCounter(prometheus.CounterOpts{Name: "sluice_shard_flush_gaps_total", Help: "Times a live lane handed its pending rows to the backlog lane."}),
		fallbacks:        f.NewCounter(prometheus.CounterOpts{Name: "sluice_shard_database_fallbacks_total", Help: "Times the database was found to have lost committed rows."}),
		repeats:          f.NewCounter(prometheus.CounterOpts{Name: "sluice_shard_flush_repeats_total", Help: "Readings skipped as duplicates of stored readings, counted by the leader of their shard."}),
		digestMismatches: f.NewCounter(prometheus.CounterOpts{Name: "sluice_shard_digest_mismatches_total", Help: "Ranges whose rows differ from the leader's. Anything above 0 is a defect."}),
	}
}

func (m *metrics) flushed(rows int, took time.Duration) {
	m.rows.Add(float64(rows))
	m.seconds.Observe(took.Seconds())
}
