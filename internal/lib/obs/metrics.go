package obs

import "github.com/prometheus/client_golang/prometheus"

// Begin lets counters of one label appear at 0: increase() in Prometheus does not see the
// first event of one that appears with it.
func Begin(v *prometheus.CounterVec, values ...string) {
	for _, value := range values {
		v.WithLabelValues(value)
	}
}

// Gauges show one value under several names: a released name that breaks Prometheus's
// rules stays beside the right one.
type Gauges []prometheus.Gauge

// Set sets them all.
func (g Gauges) Set(v float64) {
	for _, one := range g {
		one.Set(v)
	}
}
