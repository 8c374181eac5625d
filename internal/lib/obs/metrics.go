package obs

import "github.com/prometheus/client_golang/prometheus"

// Begin lets counters of one label appear at 0: increase() in Prometheus does not see the
// first event of one that appears with it.
func Begin(v *prometheus.CounterVec, values ...string) {
	for _, value := range values {
		v.WithLabelValues(value)
	}
}
