package parquet

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

type metrics struct {
	rows, segments prometheus.Gauge
	bytes          prometheus.Gauge
	openFiles      prometheus.Gauge
	damaged        prometheus.Counter
	writeRows      prometheus.Counter
	writeBytes     prometheus.Counter
	writeSeconds   prometheus.Histogram
	installs       prometheus.Counter
	readSeconds    prometheus.Histogram
	readPages      prometheus.Counter
	readPoints     prometheus.Counter
	readFiles      prometheus.Counter
	writeFailures  prometheus.Counter

	compactions, compactRows, compactFailures prometheus.Counter
	compactSeconds                            prometheus.Histogram
	removed, expiredRows, scrubs              prometheus.Counter
}

// newMetrics registers the metrics when reg is not nil.
func newMetrics(reg prometheus.Registerer) *metrics {
	f := promauto.With(reg)
	gauge := func(name, help string) prometheus.Gauge {
		return f.NewGauge(prometheus.GaugeOpts{Name: "sluice_parquet_" + name, Help: help})
	}
	counter := func(name, help string) prometheus.Counter {
		return f.NewCounter(prometheus.CounterOpts{Name: "sluice_parquet_" + name, Help: help})
	}
	seconds := func(name, help string) prometheus.Histogram {
		return f.NewHistogram(prometheus.HistogramOpts{
			Name: "sluice_parquet_" + name, Help: help, Buckets: prometheus.ExponentialBuckets(0.0005, 2, 14), // to 4 s
		})
	}
	return &metrics{
		segments:      gauge("segments", "Segment files in the store."),
		rows:          gauge("rows", "Rows in all segment files."),
		bytes:         gauge("size_bytes", "Bytes of all segment files."),
		openFiles:     gauge("open_files", "Segment files open for reading."),
		damaged:       counter("damaged_total", "Segments found damaged."),
		writeRows:     counter("written_rows_total", "Rows written by flushes."),
		writeBytes:    counter("written_bytes_total", "Bytes of files written by flushes."),
		writeSeconds:  seconds("write_seconds", "Time to make one segment durable."),
		writeFailures: counter("write_failures_total", "Segments that could not be written or installed."),
		installs:      counter("installed_total", "Segments fetched from other replicas."),
		readSeconds:   seconds("read_seconds", "Time to answer one query."),
		readFiles:     counter("read_files_total", "Segment files read by queries."),
		readPages:     counter("read_pages_total", "Pages of rows that queries decoded."),
		readPoints:    counter("read_points_total", "Points that queries returned."),

		compactions:     counter("compactions_total", "Compactions of several segment files into one."),
		compactRows:     counter("compacted_rows_total", "Rows written by compactions."),
		compactFailures: counter("compaction_failures_total", "Failed compactions. They are retried."),
		compactSeconds:  seconds("compaction_seconds", "Duration of one compaction, including I/O throttling."),
		removed:         counter("removed_total", "Segment files removed after compaction or retention replaced them."),
		expiredRows:     counter("expired_rows_total", "Rows removed by retention."),
		scrubs:          counter("scrubbed_total", "Segment files fully scanned for corruption."),
	}
}
