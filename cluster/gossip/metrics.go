package gossip

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/sluice-iot/sluice/internal/lib/obs"
)

type metrics struct {
	members *prometheus.GaugeVec
	pings   *prometheus.CounterVec
	joins   *prometheus.CounterVec
	paused  prometheus.Counter
}

func newMetrics(reg prometheus.Registerer) *metrics {
	f := promauto.With(reg)
	m := &metrics{
		members: f.NewGaugeVec(prometheus.GaugeOpts{
			Name: "sluice_gossip_members",
			Help: "Members by state, excluding this node.",
		}, []string{"state"}),
		pings: f.NewCounterVec(prometheus.CounterOpts{
			Name: "sluice_gossip_pings_total",
			Help: "Direct pings to unresponsive members, by result: answered, lost.",
		}, []string{"result"}),
		joins: f.NewCounterVec(prometheus.CounterOpts{
			Name: "sluice_gossip_seed_contacts_total",
			Help: "Attempts to reach a seed by result: reached, failed.",
		}, []string{"result"}),
		paused: f.NewCounter(prometheus.CounterOpts{
			Name: "sluice_gossip_pauses_total",
			Help: "Times this process was paused long enough to invalidate its suspicions of other members.",
		}),
	}
	obs.Begin(m.pings, "answered", "lost")
	obs.Begin(m.joins, "reached", "failed")
	return m
}
