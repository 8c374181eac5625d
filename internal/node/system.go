package node

import (
	"context"
	"net"
	"path/filepath"
	"time"

	"github.com/sluice-iot/sluice/cluster/gossip"
	"github.com/sluice-iot/sluice/internal/control/agreement"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/internal/lib/sentry"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/internal/node/simhost"
)

// system is what a node takes from its machine: the network, the disk, the wall
// clock. The zero value is the machine itself; a simulation brings
// its own (see simulated.go), and everything else of a node is the same in both.
type system struct {
	listen    func(addr string) (net.Listener, error)                  // of MQTT, HTTP and the other nodes
	dial      func(ctx context.Context, addr string) (net.Conn, error) // to other nodes
	newGossip func() gossip.Transport                                  // is called for each life
	gossip    gossip.Transport                                         // of membership
	disk      vfs.FS                                                   // of log and segment files
	logLinger time.Duration                                            // see wal.Config
	clock     *clock.Clock                                             // that leaders propose
	said      *obs.Log                                                 // where the logger writes; nil: somewhere else
	errors    *sentry.Reporter                                         // of the process; may be nil
	found     *damages                                                 // that outlive a life; nil: of this one
	store     *agreement.Choice                                        // the same; nil: of this one
	rewire    func(*simhost.API)                                       // may be nil
	born      func(*node)                                              // is told of every life
}

// open listens on an address of the configuration.
func (s *system) open(addr string) (net.Listener, error) {
	if s.listen != nil {
		return s.listen(addr)
	}
	return net.Listen("tcp", addr)
}

// dir is where log and segment files lie: in the data directory, or on a disk of their own.
func (s *system) dir(data, name string) string {
	if s.disk != nil {
		return name
	}
	return filepath.Join(data, name)
}
