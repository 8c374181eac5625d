package models

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

type metrics struct {
	rows, failed, errors, resumes, busy *prometheus.CounterVec
}

func newMetrics(reg prometheus.Registerer) *metrics {
	counter := func(name, help string) *prometheus.CounterVec {
		return promauto.With(reg).NewCounterVec(prometheus.CounterOpts{Namespace: "sluice", Subsystem: "model", Name: name, Help: help}, []string{"model"})
	}
	return &metrics{
		rows:    counter("rows_total", "Rows that a model has scored on this node."),
		failed:  counter("failed_rows_total", "Rows for which a model returned an error, NaN or an infinity."),
		errors:  counter("errors_total", "Errors after which a model retried a batch, or lost an alert."),
		resumes: counter("history_reads_total", "Times that the windows of a device were read from the store."),
		busy:    counter("busy_seconds_total", "Time for which a model has held one of the cores that models may use."),
	}
}

func (m *metrics) all() []*prometheus.CounterVec {
	return []*prometheus.CounterVec{m.rows, m.failed, m.errors, m.resumes, m.busy}
}

// begin creates the series of a model, so that their first increase is visible.
func (m *metrics) begin(model string) {
	for _, vec := range m.all() {
		vec.WithLabelValues(model)
	}
}

func (m *metrics) forget(model string) {
	for _, vec := range m.all() {
		vec.DeleteLabelValues(model)
	}
}
