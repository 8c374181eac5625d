package mux

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/sluice-iot/sluice/internal/lib/obs"
)

// metrics of one Mux. The label peer is bounded: it goes when a peer is
// forgotten.
type metrics struct {
	framesIn, framesOut prometheus.Counter
	bytesIn, bytesOut   prometheus.Counter
	crossZone           prometheus.Counter
	writes              prometheus.Counter
	dialFailures        prometheus.Counter
	connects            *prometheus.CounterVec // peer
	rtt                 *prometheus.GaugeVec   // peer
	refused             prometheus.Counter
	busy                *prometheus.CounterVec // where
	dropped             *prometheus.CounterVec // why
	events              *prometheus.CounterVec // kind
	snapshots           *prometheus.CounterVec // direction, result
	snapshotBytes       *prometheus.CounterVec // direction
	connections         prometheus.Gauge
	streams             prometheus.Gauge
}

func newMetrics(reg prometheus.Registerer) *metrics {
	f := promauto.With(reg)
	counter := func(name, help string) prometheus.Counter {
		return f.NewCounter(prometheus.CounterOpts{Name: "sluice_mux_" + name, Help: help})
	}
	counters := func(name, help string, labels ...string) *prometheus.CounterVec {
		return f.NewCounterVec(prometheus.CounterOpts{Name: "sluice_mux_" + name, Help: help}, labels)
	}
	gauge := func(name, help string) prometheus.Gauge {
		return f.NewGauge(prometheus.GaugeOpts{Name: "sluice_mux_" + name, Help: help})
	}
	m := &metrics{
		framesIn:      counter("frames_received_total", "Frames received on all connections."),
		framesOut:     counter("frames_sent_total", "Frames written to all connections."),
		bytesIn:       counter("received_bytes_total", "Bytes read from all connections, streams excluded."),
		bytesOut:      counter("sent_bytes_total", "Bytes written to all connections, streams excluded."),
		crossZone:     counter("cross_zone_sent_bytes_total", "Bytes sent to nodes in other zones, including streams, excluding TLS and TCP/IP overhead."),
		writes:        counter("writes_total", "Write system calls. Frames sent per write shows how well frames are batched."),
		dialFailures:  counter("dial_failures_total", "Failed connection attempts."),
		connects:      counters("connects_total", "Connections made to a peer; all but the first are reconnects.", "peer"),
		refused:       counter("refused_total", "Inbound connections rejected during the handshake."),
		busy:          counters("busy_total", "Requests rejected because a queue or limit was exhausted.", "where"),
		dropped:       counters("dropped_total", "Frames and events dropped.", "why"),
		events:        counters("events_total", "Peer connection events.", "kind"),
		snapshots:     counters("snapshots_total", "Raft snapshots sent and received, by result.", "direction", "result"),
		snapshotBytes: counters("snapshot_bytes_total", "Bytes of raft snapshots sent and received.", "direction"),
		connections:   gauge("connections", "Connections that are up, both directions, streams excluded."),
		streams:       gauge("streams", "Streams that are open, both directions."),
		rtt: f.NewGaugeVec(prometheus.GaugeOpts{Name: "sluice_mux_round_trip_seconds",
			Help: "Smoothed round-trip time of pings."}, []string{"peer"}),
	}
	obs.Begin(m.busy, "handshakes", "write queue", "calls", "handlers", "peer", "group", "streams")
	obs.Begin(m.dropped, "incarnation", "late answer", "replica", "malformed", "event")
	for k := Up; k <= Silent; k++ {
		m.events.WithLabelValues(k.String())
	}
	for _, of := range [][2]string{{"sent", "ok"}, {"sent", "error"}, {"received", "ok"}, {"received", "error"}, {"received", "refused"}, {"received", "known"}} {
		m.snapshots.WithLabelValues(of[0], of[1])
	}
	obs.Begin(m.snapshotBytes, "sent", "received")
	return m
}

// countCrossZone counts bytes that were sent to a peer, if it is in another zone.
func (m *Mux) countCrossZone(peer string, bytes int) {
	if m.cfg.CrossZone != nil && m.cfg.CrossZone(peer) {
		m.metrics.crossZone.Add(float64(bytes))
	}
}

// forget drops the series of a peer.
func (m *metrics) forget(peer string) {
	m.connects.DeleteLabelValues(peer)
	m.rtt.DeleteLabelValues(peer)
}
