package meta

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/internal/lib/obs"
)

type metrics struct {
	proposals *prometheus.CounterVec
	forwards  *prometheus.CounterVec
	changes   prometheus.Counter
	stands    prometheus.Counter
	members   prometheus.Counter
}

func newMetrics(reg prometheus.Registerer) *metrics {
	m := &metrics{
		proposals: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "sluice_meta_proposals_total",
			Help: "Commands proposed on this node by result: committed, refused, abandoned.",
		}, []string{"result"}),
		forwards: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "sluice_meta_forwarded_requests_total",
			Help: "Requests from other nodes by result: served, busy.",
		}, []string{"result"}),
		changes: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "sluice_meta_leader_changes_total",
			Help: "Changes of the meta group's leader seen by this node.",
		}),
		stands: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "sluice_meta_stands_total",
			Help: "Elections this node started without waiting for raft's timers.",
		}),
		members: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "sluice_meta_membership_changes_total",
			Help: "Raft membership changes made by this node as leader.",
		}),
	}
	obs.Begin(m.proposals, "committed", "refused", "abandoned")
	obs.Begin(m.forwards, "served", "busy")
	if reg != nil {
		reg.MustRegister(m.proposals, m.forwards, m.changes, m.stands, m.members)
	}
	return m
}

// registerGauges lets monitoring see an unfinished upgrade, and a group with too few voters.
func (m *Meta) registerGauges(reg prometheus.Registerer) {
	if reg == nil {
		return
	}
	reg.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "sluice_meta_feature_level", Help: "Feature level of the cluster; 0 until this node has joined one.",
	}, func() float64 { return float64(m.State().Feature) }), prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "sluice_meta_feature_level_known", Help: "Highest feature level supported by this node.",
	}, func() float64 { return FeatureLevel }), prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "sluice_meta_voters", Help: "Voters of the meta group, as known to this node. With fewer than 3, it tolerates no failure.",
	}, func() float64 { return float64(len(m.Voters())) }))
}
