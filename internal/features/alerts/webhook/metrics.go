package webhook

import "github.com/prometheus/client_golang/prometheus"

type metrics struct{ sent, retries, dead, lost prometheus.Counter }

// newMetrics reads the number of events that wait when it is asked for.
func newMetrics(reg prometheus.Registerer, waiting func() float64) *metrics {
	reg.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "sluice_webhook_waiting_events", Help: "Anomaly events waiting for delivery to the webhook."}, waiting))
	counter := func(name, help string) prometheus.Counter {
		c := prometheus.NewCounter(prometheus.CounterOpts{Name: "sluice_webhook_" + name + "_total", Help: help})
		reg.MustRegister(c)
		return c
	}
	return &metrics{
		sent:    counter("events", "Anomaly events delivered to the webhook."),
		retries: counter("retries", "Delivery attempts that failed and were retried."),
		dead:    counter("dead_letters", "Anomaly events written to the dead letter file."),
		lost:    counter("lost_events", "Undelivered anomaly events that could not be written to the dead letter file."),
	}
}
