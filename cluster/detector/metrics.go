package detector

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

type metrics struct {
	signals *prometheus.CounterVec
	dropped prometheus.Counter
	downs   prometheus.Counter
	paused  prometheus.Counter
}

func newMetrics(reg prometheus.Registerer) *metrics {
	f := promauto.With(reg)
	m := &metrics{
		signals: f.NewCounterVec(prometheus.CounterOpts{
			Name: "sluice_detector_signals_total",
			Help: "Failure detector signals about peers, by kind.",
		}, []string{"signal"}),
		dropped: f.NewCounter(prometheus.CounterOpts{
			Name: "sluice_detector_signals_dropped_total",
			Help: "Signals dropped because the queue was full.",
		}),
		downs: f.NewCounter(prometheus.CounterOpts{
			Name: "sluice_detector_downs_total",
			Help: "Times a peer was declared down.",
		}),
		paused: f.NewCounter(prometheus.CounterOpts{
			Name: "sluice_detector_pauses_total",
			Help: "Times this process was paused long enough to invalidate failure detector signals.",
		}),
	}
	for s := range signals {
		m.signals.WithLabelValues(s.String())
	}
	return m
}
