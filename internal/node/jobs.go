package node

import (
	"time"

	"github.com/sluice-iot/sluice/internal/features/jobs"
	"github.com/sluice-iot/sluice/internal/features/jobs/state/catalog"
	"github.com/sluice-iot/sluice/telemetry"
)

// openJobs makes what answers about jobs, and rolls them out while this node leads the shard that has their records.
func (n *node) openJobs() {
	n.jobs = jobs.New(n.logger, n.router, func() uint32 { return n.meta.State().Shards }, func() time.Time { return n.sys.clock.Wall(time.Now()).UTC() })
	n.jobs.Permit = n.checkIsolation
	n.jobs.WithheldBefore = n.withheldBefore
	n.jobs.Serve(n.aws)
}

// leading is called in every tick of the leader of a shard here. It does not block.
func (n *node) leading(id telemetry.ShardID) {
	if n.isolated() {
		return
	}
	n.jobs.Lead(id, func(question []byte) ([]byte, error) { return n.host.Replica(id, catalog.Kind, question) })
}
