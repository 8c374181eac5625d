package connectors

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

var labels = []string{"direction", "connector"}

type metrics struct {
	records, quarantined, skipped, duplicates, errors, gaps *prometheus.CounterVec

	up, lag *prometheus.Desc
	reports func() []Report
}

func newMetrics(reg prometheus.Registerer, reports func() []Report) *metrics {
	counter := func(name, help string) *prometheus.CounterVec {
		return promauto.With(reg).NewCounterVec(prometheus.CounterOpts{Namespace: "sluice", Subsystem: "connector", Name: name, Help: help}, labels)
	}
	m := &metrics{
		records:     counter("records_total", "Records delivered by a sink or committed by a source, including repeats."),
		quarantined: counter("quarantined_total", "Records of a source that went to quarantine, in whole or in part."),
		skipped:     counter("skipped_total", "Records of a source that were empty or ignored by a mapping."),
		duplicates:  counter("duplicates_total", "Repeated records of a sink that NATS discarded."),
		errors:      counter("errors_total", "Errors after which a connector reconnected."),
		gaps:        counter("gaps_total", "Times that a connector found records expired before it had read them."),
		up:          prometheus.NewDesc("sluice_connector_up", "1 if a connector on this node is running, 0 if it is starting or failing.", labels, nil),
		lag:         prometheus.NewDesc("sluice_connector_lag_records", "Records that wait for a connector on this node.", labels, nil),
		reports:     reports,
	}
	reg.MustRegister(m)
	return m
}

// count also creates the series that stay at zero, so that their first increase is visible.
func (m *metrics) count(i id, p progress) {
	for vec, n := range map[*prometheus.CounterVec]int64{m.records: p.records, m.quarantined: p.quarantined, m.skipped: p.skipped, m.errors: 0, m.gaps: 0} {
		vec.WithLabelValues(string(i.direction), i.name).Add(float64(n))
	}
}

// Describe implements prometheus.Collector.
func (m *metrics) Describe(ch chan<- *prometheus.Desc) {
	ch <- m.up
	ch <- m.lag
}

// Collect implements prometheus.Collector. Only the node that runs a connector exports its gauges.
func (m *metrics) Collect(ch chan<- prometheus.Metric) {
	for _, r := range m.reports() {
		up := 0.0
		if r.Status.State == v1.ConnectorRunning {
			up = 1
		}
		ch <- prometheus.MustNewConstMetric(m.up, prometheus.GaugeValue, up, string(r.Direction), r.Name)
		if r.Status.Lag != nil {
			ch <- prometheus.MustNewConstMetric(m.lag, prometheus.GaugeValue, float64(*r.Status.Lag), string(r.Direction), r.Name)
		}
	}
}
