package server

import (
	"net/http"
	"strconv"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/telemetry"
)

type metrics struct {
	requests *prometheus.CounterVec
	duration *prometheus.HistogramVec
	open     prometheus.Gauge
	messages *prometheus.CounterVec
	received prometheus.Counter
	sent     prometheus.Counter
	unread   *prometheus.CounterVec // of remote write
	replayed prometheus.Counter
	streams  prometheus.Gauge
	cut      prometheus.Counter
}

// newMetrics registers with reg; nil registers nowhere. route is a pattern of
// the mux and code an HTTP status, so that the labels are bounded.
func newMetrics(reg prometheus.Registerer) *metrics {
	f := promauto.With(reg)
	m := &metrics{
		requests: f.NewCounterVec(prometheus.CounterOpts{Name: "sluice_api_requests_total", Help: "HTTP requests completed."}, []string{"route", "code"}),
		duration: f.NewHistogramVec(prometheus.HistogramOpts{
			Name: "sluice_api_request_duration_seconds", Help: "Time from receiving the request headers to completing the response.",
			Buckets: []float64{.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 10},
		}, []string{"route"}),
		open:     f.NewGauge(prometheus.GaugeOpts{Name: "sluice_api_requests_open", Help: "HTTP requests in flight."}),
		messages: f.NewCounterVec(prometheus.CounterOpts{Name: "sluice_api_messages_total", Help: "Messages published over HTTP by outcome."}, []string{"outcome"}),
		received: f.NewCounter(prometheus.CounterOpts{Name: "sluice_api_received_bytes_total", Help: "Bytes of telemetry bodies after decompression."}),
		sent:     f.NewCounter(prometheus.CounterOpts{Name: "sluice_api_sent_bytes_total", Help: "Response bytes sent."}),
		unread:   f.NewCounterVec(prometheus.CounterOpts{Name: "sluice_api_remote_write_unread_total", Help: "Prometheus remote write items that were not stored as readings."}, []string{"kind"}),
		replayed: f.NewCounter(prometheus.CounterOpts{Name: "sluice_api_replayed_answers_total", Help: "Requests served from the cached response for the same Idempotency-Key."}),
		streams:  f.NewGauge(prometheus.GaugeOpts{Name: "sluice_api_streams", Help: "Open event streams."}),
		cut:      f.NewCounter(prometheus.CounterOpts{Name: "sluice_api_streams_cut_total", Help: "Event streams closed because the client was too slow."}),
	}
	for o := range telemetry.Refused + 1 {
		m.messages.WithLabelValues(o.String())
	}
	return m
}

// begin lets the failures of every route appear at 0, so that the first is an increase.
func (m *metrics) begin(doc *huma.OpenAPI) {
	for path, item := range doc.Paths {
		for method, op := range map[string]*huma.Operation{
			http.MethodGet: item.Get, http.MethodPost: item.Post, http.MethodPut: item.Put, http.MethodPatch: item.Patch, http.MethodDelete: item.Delete,
		} {
			if op != nil {
				m.requests.WithLabelValues(method+" "+path, "500")
				m.requests.WithLabelValues(method+" "+path, "503")
			}
		}
	}
}

func (m *metrics) request(route string, status int, took time.Duration) {
	m.requests.WithLabelValues(route, strconv.Itoa(status)).Inc()
	m.duration.WithLabelValues(route).Observe(took.Seconds())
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
