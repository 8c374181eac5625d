package shard

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
)

// metrics of all shards of a node; none carries a device, the number of shards
// per node is bounded.
type metrics struct {
	applied       appliedWork
	replay        prometheus.Gauge
	entries       prometheus.Counter
	snapshots     prometheus.Counter
	snapshotBytes prometheus.Counter
	fetched       prometheus.Counter
	anomalies     prometheus.Counter
	stands        prometheus.Counter
	handOvers     prometheus.Counter
	members       *prometheus.CounterVec
	building      prometheus.Gauge
	damaged       prometheus.Counter
	abstentions   prometheus.Counter
	abstaining    prometheus.Gauge
	divergences   *prometheus.CounterVec
}

// The label values of divergences.
const (
	divergedDatabase = "database"
	divergedReplica  = "replica"
)

func newMetrics(reg prometheus.Registerer) *metrics {
	f := promauto.With(reg)
	m := &metrics{
		entries:       f.NewCounter(prometheus.CounterOpts{Name: "sluice_shard_proposed_entries_total", Help: "Log entries proposed by shards that this node leads."}),
		replay:        f.NewGauge(prometheus.GaugeOpts{Name: "sluice_shard_replay_estimate_seconds", Help: "Estimated time to replay this node's logs after a crash, excluding loading the snapshots."}),
		snapshots:     f.NewCounter(prometheus.CounterOpts{Name: "sluice_shard_snapshots_total", Help: "Snapshots taken by this node's replicas."}),
		snapshotBytes: f.NewCounter(prometheus.CounterOpts{Name: "sluice_shard_snapshot_written_bytes_total", Help: "Bytes of the snapshots taken by this node's replicas."}),
		fetched:       f.NewCounter(prometheus.CounterOpts{Name: "sluice_shard_segments_fetched_total", Help: "Store segments fetched from peers because this replica lacked them."}),
		anomalies:     f.NewCounter(prometheus.CounterOpts{Name: "sluice_shard_anomalies_opened_total", Help: "Anomalies opened in shards while this node led them."}),
		stands:        f.NewCounter(prometheus.CounterOpts{Name: "sluice_shard_stands_total", Help: "Elections this node started without waiting for a timeout."}),
		handOvers:     f.NewCounter(prometheus.CounterOpts{Name: "sluice_shard_hand_overs_total", Help: "Leadership transfers to another replica."}),
		members:       f.NewCounterVec(prometheus.CounterOpts{Name: "sluice_shard_member_changes_total", Help: "Membership changes in groups led by this node: add, promote, remove."}, []string{"change"}),
		building:      f.NewGauge(prometheus.GaugeOpts{Name: "sluice_shard_replicas_building", Help: "Replicas on this node that do not vote yet."}),
		damaged:       f.NewCounter(prometheus.CounterOpts{Name: "sluice_shard_damaged_total", Help: "Snapshots of shards on this node that were found damaged."}),
		abstentions:   f.NewCounter(prometheus.CounterOpts{Name: "sluice_shard_abstentions_total", Help: "Votes withheld and elections skipped because a replica is damaged and not yet repaired."}),
		abstaining:    f.NewGauge(prometheus.GaugeOpts{Name: "sluice_shard_replicas_abstaining", Help: "Replicas on this node that stay out of elections until they are repaired."}),
		divergences:   f.NewCounterVec(prometheus.CounterOpts{Name: "sluice_shard_divergences_total", Help: "Times that a database or a replica had a different history than the log of a shard's leader."}, []string{"kind"}),
	}
	obs.Begin(m.divergences, divergedDatabase, divergedReplica)
	obs.Begin(m.members, "add", "promote", "remove")
	return m
}

func (m *metrics) emitted(events []anomalies.Event) {
	for i := range events {
		if e := &events[i]; e.Transition == anomaly.Opened && e.For&anomalies.Streams != 0 { // receivers may hear later
			m.anomalies.Inc()
		}
	}
}
