package httpapi

import (
	"net/http"
	"strconv"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

type metrics struct {
	requests *prometheus.CounterVec
	duration *prometheus.HistogramVec
	open     prometheus.Gauge
	sent     prometheus.Counter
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
		open: f.NewGauge(prometheus.GaugeOpts{Name: "sluice_api_requests_open", Help: "HTTP requests in flight."}),
		sent: f.NewCounter(prometheus.CounterOpts{Name: "sluice_api_sent_bytes_total", Help: "Response bytes sent."}),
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
