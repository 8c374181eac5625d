package operations

import (
	"context"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/broker/ingest/traffic"
	"github.com/sluice-iot/sluice/broker/usage"
	"github.com/sluice-iot/sluice/cluster/gossip"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/control/guard"
	"github.com/sluice-iot/sluice/internal/features/retention"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/telemetry"
)

// Service reports on the cluster, and carries out the decisions of operators.
type Service struct {
	*coordinator.Coordinator
	Version          string
	Store            string // as the status shows it
	RetentionService *retention.Service
	Replicas         Replicas
	Guard            *guard.Guard // commits the changes that are safe
	Levels           Levels
	Log              *obs.Log               // of this process, nil if it is not the node's
	Evicted          <-chan struct{}        // closed when this node has heard of its eviction
	Members          func() []gossip.Member // that are known, this one included
	NoQuorum         func() string          // see health.Cluster
	// Ready returns nil if every shard has a leader and the node accepts messages.
	Ready  func(context.Context) error
	Init   func(context.Context, v1.InitRequest) error
	Decide func(context.Context, meta.Command) error // see Operator.Decide
	// These describe this node.
	Load          func() Load                    // looks at the disk
	Shed          func(clients int) int          // disconnects some clients, and counts them
	Traffic       func(devices int) traffic.Node // with the devices that send most
	ClientUsage   func(clients int) usage.Report // may be nil
	Connections   func() int
	OpenAnomalies func() map[telemetry.ShardID]int // of the shards that it leads
	Refused       func() uint64                    // messages, since it started
}

// Serve answers the requests of other nodes.
func (b *Service) Serve() {
	b.serveLoad()
	b.serveTraffic()
	b.serveLogLevel()
}
