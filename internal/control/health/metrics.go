package health

import (
	"math"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/cluster/gossip"
	"github.com/sluice-iot/sluice/cluster/meta"
)

// Collector exports what one node knows of the cluster. Prometheus compares the views of all nodes, so a scrape asks nobody.
type Collector struct {
	State     func() *meta.State
	Members   func() []gossip.Member // this node first
	RoundTrip func(peer string) (d time.Duration, connected bool)
}

var (
	infoDesc = prometheus.NewDesc("sluice_node_info", "Always 1, with labels identifying this node. cluster_id is empty until it joins a cluster.",
		[]string{"cluster_id", "node", "zone", "version"}, nil)
	shardsDesc = prometheus.NewDesc("sluice_cluster_shards", "Shards in the cluster, including those without devices.", nil, nil)
	upDesc     = prometheus.NewDesc("sluice_cluster_member_up", "1 if this node sees the labelled node (itself included) as alive, directly or through other nodes.",
		[]string{"member", "member_zone"}, nil)
	roundTripDesc = prometheus.NewDesc("sluice_cluster_member_round_trip_seconds", "Smoothed round-trip time to another node; +Inf if not connected.",
		[]string{"member"}, nil)
	releaseDesc = prometheus.NewDesc("sluice_cluster_release_members", "Nodes in the cluster, by the version last seen by this node.",
		[]string{"version"}, nil)
)

// Describe implements prometheus.Collector.
func (c *Collector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{infoDesc, shardsDesc, upDesc, roundTripDesc, releaseDesc} {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (c *Collector) Collect(out chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		if m, err := prometheus.NewConstMetric(d, prometheus.GaugeValue, v, labels...); err == nil { // a name that is no UTF-8 must not cost the scrape
			out <- m
		}
	}
	st, members := c.State(), c.Members()
	self := members[0]
	gauge(infoDesc, 1, st.ClusterID, string(self.Node), string(self.Zone), self.Version)
	gauge(shardsDesc, float64(len(st.Table)))

	heard := map[string]gossip.Member{}
	for _, m := range members {
		heard[m.Peer] = m
	}
	releases := map[string]int{}
	for id, n := range st.Nodes {
		m, known := heard[n.Peer()]
		if known && m.Version != "" {
			releases[m.Version]++
		}
		up := 0.0
		if id == self.Node || known && m.State == gossip.Alive {
			up = 1
		}
		if id != self.Node {
			seconds := math.Inf(1)
			if d, connected := c.RoundTrip(n.Peer()); connected {
				seconds, up = d.Seconds(), 1
			}
			gauge(roundTripDesc, seconds, string(id))
		}
		gauge(upDesc, up, string(id), string(n.Zone))
	}
	for version, count := range releases {
		gauge(releaseDesc, float64(count), version)
	}
}
