package commands

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/sluice-iot/sluice/broker"
	commandstate "github.com/sluice-iot/sluice/internal/features/commands/state"
)

type metrics struct {
	created, repeated, refused prometheus.Counter
	deliveries                 [broker.Unacknowledged + 1]prometheus.Counter
	again                      prometheus.Counter
	accepted, rejected         prometheus.Counter
}

func newMetrics(reg prometheus.Registerer) *metrics {
	opts := func(name, help string) prometheus.CounterOpts {
		return prometheus.CounterOpts{Namespace: "sluice", Subsystem: "commands", Name: name, Help: help}
	}
	vec := func(name, help string) *prometheus.CounterVec {
		return promauto.With(reg).NewCounterVec(opts(name, help), []string{"outcome"})
	}
	sent := vec("sent_total", "Device commands submitted through this node, by outcome: created, repeated, refused.")
	deliveries := vec("deliveries_total", "Command delivery attempts on this node, by outcome: acknowledged, written (QoS 0), not_written, unacknowledged.")
	reports := vec("reports_total", "Command status reports from devices, by outcome: accepted, rejected.")
	m := &metrics{
		created: sent.WithLabelValues("created"), repeated: sent.WithLabelValues("repeated"), refused: sent.WithLabelValues("refused"),
		accepted: reports.WithLabelValues("accepted"), rejected: reports.WithLabelValues("rejected"),
		again: promauto.With(reg).NewCounter(opts("redeliveries_total", "Commands resent to a device that may already have received them.")),
	}
	for fate, name := range [...]string{broker.Acknowledged: "acknowledged", broker.Written: "written", broker.NotWritten: "not_written", broker.Unacknowledged: "unacknowledged"} {
		m.deliveries[fate] = deliveries.WithLabelValues(name)
	}
	return m
}

func (m *metrics) count(outcomes []commandstate.Outcome) {
	for _, o := range outcomes {
		switch {
		case o == commandstate.Repeated:
			m.repeated.Inc()
		case o.Refused():
			m.refused.Inc()
		default:
			m.created.Inc()
		}
	}
}
