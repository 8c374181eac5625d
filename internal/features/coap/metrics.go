package coap

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

type metrics struct {
	responses, unanswered, handshakes *prometheus.CounterVec
	sessions                          prometheus.Gauge
}

func newMetrics(reg prometheus.Registerer) *metrics {
	f := promauto.With(reg)
	m := &metrics{
		responses: f.NewCounterVec(prometheus.CounterOpts{Name: "sluice_coap_responses_total", Help: "CoAP responses, by code."}, []string{"code"}),
		unanswered: f.NewCounterVec(prometheus.CounterOpts{Name: "sluice_coap_unanswered_total",
			Help: "Datagrams without a CoAP response: malformed, in_flight, outcome_unknown, unknown_session, queue_full or address_changed."}, []string{"reason"}),
		handshakes: f.NewCounterVec(prometheus.CounterOpts{Name: "sluice_coap_handshakes_total", Help: "DTLS handshakes that completed or failed."}, []string{"result"}),
		sessions:   f.NewGauge(prometheus.GaugeOpts{Name: "sluice_coap_sessions", Help: "Established DTLS sessions."}),
	}
	for counter, labels := range map[*prometheus.CounterVec]string{
		m.responses: "2.04 4.00 4.01 4.03 4.29 5.03", m.unanswered: "malformed in_flight outcome_unknown unknown_session queue_full address_changed", m.handshakes: "completed failed",
	} {
		for label := range strings.FieldsSeq(labels) {
			counter.WithLabelValues(label)
		}
	}
	return m
}
