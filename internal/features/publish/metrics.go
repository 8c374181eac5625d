package publish

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/telemetry"
)

// metrics implements httpingest.Metrics.
type metrics struct {
	messages *prometheus.CounterVec
	received prometheus.Counter
	unread   *prometheus.CounterVec // of remote write
	replayed prometheus.Counter
}

func newMetrics(reg prometheus.Registerer) *metrics {
	f := promauto.With(reg)
	m := &metrics{
		messages: f.NewCounterVec(prometheus.CounterOpts{Name: "sluice_api_messages_total", Help: "Messages published over HTTP by outcome."}, []string{"outcome"}),
		received: f.NewCounter(prometheus.CounterOpts{Name: "sluice_api_received_bytes_total", Help: "Bytes of telemetry bodies after decompression."}),
		unread:   f.NewCounterVec(prometheus.CounterOpts{Name: "sluice_api_remote_write_unread_total", Help: "Prometheus remote write items that were not stored as readings."}, []string{"kind"}),
		replayed: f.NewCounter(prometheus.CounterOpts{Name: "sluice_api_replayed_answers_total", Help: "Requests served from the cached response for the same Idempotency-Key."}),
	}
	for o := range telemetry.Refused + 1 {
		m.messages.WithLabelValues(o.String())
	}
	return m
}

func (m *metrics) Received(bytes int64)      { m.received.Add(float64(bytes)) }
func (m *metrics) Replayed()                 { m.replayed.Inc() }
func (m *metrics) Unread(kind string, n int) { m.unread.WithLabelValues(kind).Add(float64(n)) }

func (m *metrics) Outcomes(c *v1.Counts) {
	for _, o := range []struct {
		outcome telemetry.Outcome
		n       int
	}{
		{telemetry.Applied, c.Applied}, {telemetry.Duplicate, c.Duplicate}, {telemetry.Quarantined, c.Quarantined},
		{telemetry.Refused, c.Refused}, {telemetry.Unknown, c.Unknown},
	} {
		if o.n > 0 {
			m.messages.WithLabelValues(o.outcome.String()).Add(float64(o.n))
		}
	}
}
