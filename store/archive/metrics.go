package archive

import (
	"math"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

type metrics struct {
	objects, bytes, failures, expired prometheus.Counter
	complete, lossLeft                prometheus.Gauge
}

type holdMetrics struct {
	heldBytes, heldSeconds prometheus.Gauge
	lostRows               prometheus.Counter
}

func newHoldMetrics(reg prometheus.Registerer) *holdMetrics {
	f := promauto.With(reg)
	return &holdMetrics{
		heldBytes:   f.NewGauge(prometheus.GaugeOpts{Name: "sluice_archive_held_bytes", Help: "Size of the files on this node kept past their retention until they are archived."}),
		heldSeconds: f.NewGauge(prometheus.GaugeOpts{Name: "sluice_archive_held_seconds", Help: "Time for which the oldest unarchived file has been kept past its retention."}),
		lostRows:    f.NewCounter(prometheus.CounterOpts{Name: "sluice_archive_lost_rows_total", Help: "Rows deleted on this node without being archived, because the time or space limit was reached."}),
	}
}

func newMetrics(reg prometheus.Registerer) *metrics {
	f := promauto.With(reg)
	counter := func(name, help string) prometheus.Counter {
		return f.NewCounter(prometheus.CounterOpts{Name: "sluice_archive_" + name, Help: help})
	}
	m := &metrics{
		objects:  counter("objects_total", "Segment files copied to the archive."),
		bytes:    counter("written_bytes_total", "Bytes of the files copied to the archive."),
		failures: counter("failures_total", "Archive runs that failed. The next run resumes the work."),
		expired:  counter("expired_ranges_total", "Ranges of shards led by this node whose rows expired before they were archived, each counted once per process."),
		complete: f.NewGauge(prometheus.GaugeOpts{Name: "sluice_archive_complete_timestamp_seconds", Help: "Start time of the last run that fully archived the shards led by this node; 0 if none since startup."}),
		lossLeft: f.NewGauge(prometheus.GaugeOpts{Name: "sluice_archive_loss_left_seconds", Help: "Time until unarchived rows of shards led by this node are deleted if uploads stop; +Inf if none would be."}),
	}
	m.lossLeft.Set(math.Inf(1))
	return m
}
