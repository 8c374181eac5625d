package commands

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/device/commands"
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
	sent := vec("sent_total", "Commands to devices that operators sent through this node: created, repeated, refused.")
	deliveries := vec("deliveries_total", "Commands given to connections of this node: acknowledged, written (QoS 0), not_written, unacknowledged.")
	reports := vec("reports_total", "Reports of devices on their commands: accepted, rejected.")
	m := &metrics{
		created: sent.WithLabelValues("created"), repeated: sent.WithLabelValues("repeated"), refused: sent.WithLabelValues("refused"),
		accepted: reports.WithLabelValues("accepted"), rejected: reports.WithLabelValues("rejected"),
		again: promauto.With(reg).NewCounter(opts("redeliveries_total", "Commands given to a connection although the device may have had them before.")),
	}
	for fate, name := range [...]string{broker.Acknowledged: "acknowledged", broker.Written: "written", broker.NotWritten: "not_written", broker.Unacknowledged: "unacknowledged"} {
		m.deliveries[fate] = deliveries.WithLabelValues(name)
	}
	return m
}

func (m *metrics) count(outcomes []commands.Outcome) {
	for _, o := range outcomes {
		switch {
		case o == commands.Repeated:
			m.repeated.Inc()
		case o.Refused():
			m.refused.Inc()
		default:
			m.created.Inc()
		}
	}
}
