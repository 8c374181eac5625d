package postgres

import (
	"fmt"
	"maps"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/store/lineage"
	"github.com/sluice-iot/sluice/telemetry"
)

// Anomalies and dead messages are identified by a cluster and an entry of a shard's log. When histories fork, the rows up to the
// fork belong to the log that continues, and the later ones must not collide with its new entries.

// entryOfAnomaly is the log index in the id of an anomaly of shard $3, and null for other shards and for findings.
const entryOfAnomaly = `substring(id from '^' || $3::bigint || '-([0-9]+)-[a-z]?[0-9]+(?:-p)?$')::bigint`

// ofShard is entryOfAnomaly after a condition that the primary key can answer. In its collation, "." follows "-".
const ofShard = `id > $3::bigint || '-' and id < $3::bigint || '.' and ` + entryOfAnomaly

// Each statement takes the cluster that has the rows, the cluster that gets them, the shard and the fork.
var (
	// The log lacks these rows. They stay, under a name of their own, and nothing will close their anomalies any more.
	abandonRows = []string{
		`update anomalies set cluster = $2, closed = coalesce(closed, greatest(opened, now())) where cluster = $1 and ` + ofShard + ` > $4`,
		`with moved as (update dead_letters set cluster = $2 where cluster = $1 and shard = $3 and to_index > $4 returning namespace, message_id)
			update dead_messages set cluster = $2 where cluster = $1 and (namespace, id) in (select namespace, message_id from moved)`,
	}
	adoptRows = adopt(ofShard + ` <= $4`)
	// Findings have no shard, and go with the first.
	adoptFindings = adopt(`found_by is not null and $3::bigint = 0 and $4::bigint >= 0`)
)

// adopt gives anomalies to the restored cluster that continues them. One that it has written already is the newer copy.
func adopt(condition string) []string {
	return []string{
		`delete from anomalies a where cluster = $1 and ` + condition + ` and exists (select from anomalies b where b.cluster = $2 and b.id = a.id)`,
		`update anomalies set cluster = $2 where cluster = $1 and ` + condition,
	}
}

// queueBranches adds the statements that hand rows over between histories.
func (t *claiming) queueBranches(all *pgx.Batch, plan *lineage.Plan) {
	queue := func(statements []string, from, to string, fork uint64) {
		for _, sql := range statements {
			all.Queue(sql, from, to, int64(t.shard), int64(min(fork, 1<<63-1)))
		}
	}
	if plan.Diverged {
		queue(abandonRows, t.cluster, fmt.Sprintf("%s/%d", t.cluster, t.log.Now.UnixMicro()), plan.Fork)
		queue(forkJournal, t.cluster, t.cluster, plan.Fork)
		// Deletions after the fork have the indexes of other entries.
		all.Queue(`update flush_watermarks set last_index = least(last_index, $5) where cluster = $1 and namespace = $2 and shard = $3 and lane = $4`,
			t.key(laneDeleted, int64(min(plan.Fork, 1<<63-1)))...)
	}
	for cluster, fork := range t.ancestors(plan) {
		queue(adoptRows, cluster, t.cluster, fork)
		queue(forkJournal, cluster, t.cluster, fork)
		queue(adoptFindings, cluster, t.cluster, fork)
		queue(abandonRows[:1], cluster, cluster, fork)
	}
}

// SetAncestor names the cluster that each shard was restored from, with the last entry of the backup, or "". It is used when
// that cluster has recorded no timelines in the database.
func (db *DB) SetAncestor(of func(telemetry.ShardID) (cluster string, index uint64)) {
	db.ancestor.Store(&of)
}

// ancestors returns the clusters whose anomalies this claim takes over, each with the last entry in common.
func (t *claiming) ancestors(plan *lineage.Plan) map[string]uint64 {
	all := map[string]uint64{}
	if of := t.db.ancestor.Load(); of != nil && len(t.own.Owner.History) == 0 {
		if cluster, index := (*of)(t.shard); cluster != "" {
			all[cluster] = index
		}
	}
	maps.Copy(all, plan.Ancestors)
	return all
}
