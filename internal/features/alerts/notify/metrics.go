package notify

import "github.com/prometheus/client_golang/prometheus"

type metrics struct {
	sent, failures, abandoned *prometheus.CounterVec
	waiting                   *prometheus.GaugeVec
	dropped                   prometheus.Counter
}

func newMetrics(reg prometheus.Registerer) *metrics {
	labels := []string{"receiver"}
	m := &metrics{
		sent:      prometheus.NewCounterVec(prometheus.CounterOpts{Name: "sluice_notify_sent_total", Help: "Messages and requests that a receiver accepted."}, labels),
		failures:  prometheus.NewCounterVec(prometheus.CounterOpts{Name: "sluice_notify_failures_total", Help: "Delivery attempts that failed for some or all recipients."}, labels),
		abandoned: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "sluice_notify_abandoned_alerts_total", Help: "Closed alerts that were still undelivered after a day."}, labels),
		waiting:   prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "sluice_notify_waiting_alerts", Help: "Alerts that are due and not yet delivered."}, labels),
		dropped:   prometheus.NewCounter(prometheus.CounterOpts{Name: "sluice_notify_dropped_alerts_total", Help: "Closed alerts that a shard dropped before every receiver had them."}),
	}
	reg.MustRegister(m.sent, m.failures, m.abandoned, m.waiting, m.dropped)
	return m
}

// add exports zeros, so that the first failure is an increase.
func (m *metrics) add(receiver string) {
	for _, counter := range []*prometheus.CounterVec{m.sent, m.failures, m.abandoned} {
		counter.WithLabelValues(receiver)
	}
}

func (m *metrics) remove(receiver string) {
	for _, vec := range []*prometheus.MetricVec{m.sent.MetricVec, m.failures.MetricVec, m.abandoned.MetricVec, m.waiting.MetricVec} {
		vec.DeleteLabelValues(receiver)
	}
}
