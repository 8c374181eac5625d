package broker

import (
	"errors"
	"fmt"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/internal/lib/obs"
)

// Outcomes of a publish, the label values of publishes_total.
const (
	outcomeApplied = iota
	outcomeDuplicate
	outcomeQuarantined
	outcomeMixed
	outcomeRefused
	outcomeUnknown
	outcomeLocal
	outcomes
)

type metrics struct {
	publishes   [3][outcomes]prometheus.Counter
	ackLatency  prometheus.Histogram
	refused     *prometheus.CounterVec
	disconnects *prometheus.CounterVec
	delivered   prometheus.Counter
	dropped     *prometheus.CounterVec
	unread      prometheus.Counter
	writes      prometheus.Counter
	connectWait prometheus.Histogram
	early       prometheus.Counter
	limited     prometheus.Counter
	yielded     prometheus.Counter
}

func newMetrics(reg prometheus.Registerer) (*metrics, error) {
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts{Namespace: "sluice", Subsystem: "broker", Name: name, Help: help})
	}
	vec := func(name, help string, labels ...string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Namespace: "sluice", Subsystem: "broker", Name: name, Help: help}, labels)
	}
	m := &metrics{
		ackLatency: prometheus.NewHistogram(prometheus.HistogramOpts{
			Namespace: "sluice", Subsystem: "broker", Name: "ack_latency_seconds",
			Help:    "Time from receiving a QoS 1 or 2 telemetry publish to writing its acknowledgement to the socket.",
			Buckets: prometheus.ExponentialBuckets(0.00025, 2, 17), // 0.25 ms to 16 s: beyond the commit deadline
		}),
		limited:     counter("limited_seconds_total", "Time that connections have waited for a rate-limit setting."),
		yielded:     counter("yielded_seconds_total", "Time that busy connections have waited so that quiet clients could pass."),
		unread:      counter("unread_backlogs_total", "Connections that ended while QoS 0 publishes waited unread behind a limit or a full log."),
		refused:     vec("refused_total", "Publishes, subscriptions and connections refused.", "what", "reason"),
		disconnects: vec("disconnects_total", "Connections closed by the broker.", "reason"),
		delivered:   counter("deliveries_total", "Messages sent to subscribers."),
		dropped:     vec("deliveries_dropped_total", "Messages not delivered to a subscriber.", "reason"),
		writes:      counter("socket_writes_total", "Write calls on client sockets."),
		early:       counter("connects_early_total", "Clients accepted before the shard of their session had a leader."),
		connectWait: prometheus.NewHistogram(prometheus.HistogramOpts{
			Namespace: "sluice", Subsystem: "broker", Name: "connect_wait_seconds",
			Help:    "Time a CONNECT was delayed by the rate limit. CONNECTs without a delay are not counted.",
			Buckets: prometheus.ExponentialBuckets(0.001, 4, 8), // 1 ms to 16 s: beyond any sensible wait
		}),
	}
	publishes := vec("publishes_total", "Publishes completed, by QoS and outcome.", "qos", "outcome")
	names := [outcomes]string{"applied", "duplicate", "quarantined", "mixed", "refused", "unknown", "local"}
	for q := range m.publishes {
		for o := range m.publishes[q] {
			m.publishes[q][o] = publishes.WithLabelValues(string(rune('0'+q)), names[o])
		}
	}
	m.begin()
	if reg == nil {
		return m, nil
	}
	var errs []error
	for _, c := range []prometheus.Collector{publishes, m.ackLatency, m.refused, m.disconnects, m.delivered, m.dropped, m.unread, m.writes, m.connectWait, m.early, m.yielded, m.limited} {
		if err := reg.Register(c); err != nil {
			errs = append(errs, fmt.Errorf("register broker metric: %w", err))
		}
	}
	return m, errors.Join(errs...)
}

// reasons are what reasonLabel gives.
var reasons = []string{
	"commit_deadline", "slow", "elsewhere", "rebalance", "topic", "filter", "quota", "not_authorized", "payload", "busy", "client_id", "malformed",
	"protocol", "receive_maximum", "topic_alias", "too_large", "taken_over", "shutdown", "keep_alive", "other",
}

// begin lets counters appear at 0, so that their first event is an increase.
func (m *metrics) begin() {
	obs.Begin(m.disconnects, reasons...)
	obs.Begin(m.dropped, "queue_full", "retained_unavailable", "not_routed", "expired", "not_authorized", "too_large", "slow", "closed")
	for _, what := range []string{"publish", "subscription", "connection"} {
		for _, reason := range reasons {
			m.refused.WithLabelValues(what, reason)
		}
	}
	m.refused.WithLabelValues("connection", "timeout")
	m.refused.WithLabelValues("throttled", "client")
	m.refused.WithLabelValues("throttled", "device")
	m.refused.WithLabelValues("throttled", "rate_limit")
}

// registerGauges exports what the broker counts anyway, read when it is scraped.
func (b *Broker) registerGauges(reg prometheus.Registerer) error {
	var errs []error
	for _, g := range []struct {
		name, help string
		value      func() float64
	}{
		{"connections", "Connected MQTT clients.", func() float64 { return float64(b.connected.Load()) }},
		{"connections_max", "Effective limit on connected MQTT clients.", func() float64 { return float64(b.cfg.ConnectionsMax) }},
		{"half_open_connections", "Connections that have not finished CONNECT.", func() float64 { return float64(b.halfOpen.len()) }},
		{"connects_waiting", "CONNECTs currently delayed by the rate limit.", func() float64 { return float64(b.turns.len()) }},
		{"sessions", "Sessions kept on this node, connected or not.", func() float64 { return float64(b.sessions.len()) }},
		{"subscriptions", "Subscriptions held on this node.", func() float64 { return float64(b.subscriptions()) }},
		{"publishes_in_flight", "Publishes in flight in the ingest pipeline.", func() float64 { return float64(b.inFlight.Load()) }},
		{"in_flight_bytes", "Bytes in flight in the ingest pipeline.", func() float64 { return float64(b.budget.used.Load()) }},
		{"waiting_bytes", "Bytes read but not yet passed to the ingest pipeline.", func() float64 { return float64(b.waitBytes.Load()) }},
	} {
		opts := prometheus.GaugeOpts{Namespace: "sluice", Subsystem: "broker", Name: g.name, Help: g.help}
		if err := reg.Register(prometheus.NewGaugeFunc(opts, g.value)); err != nil {
			errs = append(errs, fmt.Errorf("register broker metric %s: %w", g.name, err))
		}
	}
	return errors.Join(errs...)
}
