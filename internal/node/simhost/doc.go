// Package simhost is the boundary between a node and the simulation that runs it (package simcluster). Its types are internal,
// so that programs outside this module cannot depend on that boundary.
package simhost

import (
	"context"
	"net"

	"github.com/sluice-iot/sluice/cluster"
	"github.com/sluice-iot/sluice/cluster/gossip"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/features/alerts"
	"github.com/sluice-iot/sluice/internal/features/publish"
	"github.com/sluice-iot/sluice/internal/features/query"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/shard"
	"github.com/sluice-iot/sluice/shard/route"
)

// Machine replaces the network, disk and wall clock of a node.
type Machine struct {
	Listen func(addr string) (net.Listener, error)
	Dial   func(ctx context.Context, addr string) (net.Conn, error)
	Disk   vfs.FS // of the log and the Parquet files
	Clock  *clock.Clock
	// Gossip is called for each run of the node.
	Gossip func() gossip.Transport
	// Started receives a function that returns the parts of each run.
	Started func(func() Parts)
	// Restarting is called when the node begins another run by itself. If damaged is true, it returns an empty disk.
	Restarting func(cause error, damaged bool) vfs.FS
	// Rewire may change the parts of the HTTP API before it is served, to set limits or inject faults. It may be nil.
	Rewire func(*API)
}

// API is the wiring of the HTTP server.
type API struct {
	Config  httpapi.Config
	Server  httpapi.Deps
	Publish publish.Deps
	Query   query.Deps
}

// Parts are the components of a node that tests inspect. They are set once the node has been ready.
type Parts struct {
	Serving  bool
	Identity *cluster.Identity
	Gossip   *gossip.Gossip
	Meta     *meta.Meta
	Host     *shard.Host
	Router   *route.Router
	Server   *httpapi.Server
	Events   *alerts.Hub
}
