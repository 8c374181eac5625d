package pubsub

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/sluice-iot/sluice/internal/lib/obs"
)

type metrics struct {
	forwarded prometheus.Counter
	dropped   *prometheus.CounterVec
	lapsed    prometheus.Counter

	revocations prometheus.Counter
	relayed     prometheus.Counter
}

func newMetrics(reg prometheus.Registerer) *metrics {
	f := promauto.With(reg)
	m := &metrics{
		forwarded: f.NewCounter(prometheus.CounterOpts{Namespace: "sluice", Subsystem: "pubsub", Name: "forwarded_messages_total",
			Help: "Messages sent to other nodes for clients connected there."}),
		dropped: f.NewCounterVec(prometheus.CounterOpts{Namespace: "sluice", Subsystem: "pubsub", Name: "dropped_messages_total",
			Help: "Messages that did not reach another node's connected clients, or (shard_silent) durable sessions."}, []string{"reason"}),
		lapsed: f.NewCounter(prometheus.CounterOpts{Namespace: "sluice", Subsystem: "pubsub", Name: "lapsed_messages_total",
			Help: "Telemetry delivered using the last known subscriptions of a shard whose leader is unreachable."}),
		revocations: f.NewCounter(prometheus.CounterOpts{Namespace: "sluice", Subsystem: "pubsub", Name: "revocations_total",
			Help: "Terms revoked because a node did not settle a connection that this node has replaced."}),
		relayed: f.NewCounter(prometheus.CounterOpts{Namespace: "sluice", Subsystem: "pubsub", Name: "relayed_frames_total",
			Help: "Frames and batches that this node has sent through a third node."}),
	}
	obs.Begin(m.dropped, "outbox_full", "peer_away", "malformed", "shard_silent", "notices_full")
	return m
}

// registerGauges exports what the hub counts anyway, read when it is scraped.
func (h *Hub) registerGauges(reg prometheus.Registerer) {
	f := promauto.With(reg)
	f.NewGaugeFunc(prometheus.GaugeOpts{Namespace: "sluice", Subsystem: "pubsub", Name: "index_filters",
		Help: "Filters in this node's index of all nodes' and shards' subscriptions."}, func() float64 { return float64(h.routes.filters.Load()) })
	f.NewGaugeFunc(prometheus.GaugeOpts{Namespace: "sluice", Subsystem: "pubsub", Name: "shards_astray",
		Help: "Shards unreachable from this node but reachable from another."}, func() float64 { return float64(h.routes.unreachables(time.Now())) })
}
