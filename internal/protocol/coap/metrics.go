package coap

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

type metrics struct {
	responses, unanswered, handshakes *prometheus.CounterVec
	sessions                          prometheus.Gauge
}

func newMetrics(reg prometheus.Registerer) *metrics {
	f := promauto.With(reg)
	return &metrics{
		responses: f.NewCounterVec(prometheus.CounterOpts{Name: "sluice_coap_responses_total", Help: "CoAP responses, by code."}, []string{"code"}),
		unanswered: f.NewCounterVec(prometheus.CounterOpts{Name: "sluice_coap_unanswered_total",
			Help: "Datagrams without a CoAP response: malformed, in_flight, outcome_unknown, unknown_session or queue_full."}, []string{"reason"}),
		handshakes: f.NewCounterVec(prometheus.CounterOpts{Name: "sluice_coap_handshakes_total", Help: "DTLS handshakes that completed or failed."}, []string{"result"}),
		sessions:   f.NewGauge(prometheus.GaugeOpts{Name: "sluice_coap_sessions", Help: "Established DTLS sessions."}),
	}
}
