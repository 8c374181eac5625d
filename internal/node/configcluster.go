package node

import (
	"cmp"
	"net"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/cluster"
	"github.com/sluice-iot/sluice/internal/lib/tlsfiles"
	"github.com/sluice-iot/sluice/telemetry"
)

// NodeConfig is who the node is.
type NodeConfig struct {
	// Unique name, 1-63 characters of `[A-Za-z0-9._-]`. It cannot change for an existing data directory.
	ID telemetry.NodeID `yaml:"id"`
	// Failure domain; a shard's replicas are placed in different zones. It cannot change for an existing data directory.
	Zone telemetry.Zone `yaml:"zone"`
	// Data directory, on a local disk that honours fsync. It is created if absent, locked while in use, and rejected if
	// it contains files but no `node.json`.
	Data string `yaml:"data"`
	// Memory limit in MiB, for a node that shares its machine. It cannot exceed physical memory, the cgroup limit or
	// `GOMEMLIMIT`. Near the limit, the node raises an alarm and its shards refuse new devices.
	MemoryMiB int `yaml:"memory_mib" range:"128 to 16777216" zero:"detected"`
}

// ClusterConfig is how nodes find and trust each other.
type ClusterConfig struct {
	// TCP address for other nodes; keep it private. `0.0.0.0` requires `cluster.advertise`.
	Listen string `yaml:"listen"`
	// TCP and UDP address for gossip; keep it private.
	Gossip string `yaml:"gossip"`
	// Address at which other nodes reach `cluster.listen`. Set it with NAT, published container ports or multiple
	// interfaces. Names are resolved on every connection.
	Advertise string `yaml:"advertise" zero:"cluster.listen"`
	// Address at which other nodes reach `cluster.gossip`. TCP and UDP must use the same port. Names are resolved at
	// startup.
	GossipAdvertise string `yaml:"gossip_advertise" zero:"host of cluster.advertise, port of cluster.gossip"`
	// Gossip addresses of nodes to join. They may be offline or include this node. Names are resolved on every attempt
	// and may return several nodes. A node without seeds waits to be contacted.
	Seeds []string `yaml:"seeds" zero:"none"`
	// Secret shared by all nodes, at least 16 bytes. Generate it with `openssl rand -hex 16`.
	Secret string `yaml:"secret"`
	// Second accepted secret, for [rotation](../guides/security/nodes.md#rotate-the-cluster-secret).
	OtherSecret string `yaml:"other_secret" zero:"none"`
	// Directory created by `sluice cert init`, relative to this file. It supplies the certificate, secret and seeds
	// unless they are configured explicitly. The node copies it under `node.data` and renews the certificate there.
	Credentials string `yaml:"credentials" zero:"credentials under node.data, if present"`
	// Create the cluster [closed](../guides/security.md#closed-clusters), so that every listener requires credentials. `false`
	// admits devices without credentials until `sluice device logins` sets a mode. Use `sluice cluster security close` for an
	// existing cluster.
	InitClosed *bool `yaml:"init_closed" zero:"closed, unless all listeners are on loopback"`
	// Run as part of an [isolated copy](../guides/backup.md#rehearse-a-restore). Set it on every node that starts from a copy of
	// another cluster's disks.
	Isolated bool `yaml:"isolated"`
	// Lifetime of node certificates issued by the cluster CA. They are renewed after 60% of it.
	CertificateLife time.Duration `yaml:"certificate_life" range:"1m to 3650d"`
	// [mTLS](#certificates) between nodes; enable it on all nodes or none.
	TLS ClusterTLSConfig `yaml:"tls"`
	// Total bandwidth for sending snapshots, so that rebuilding replicas does not starve publishes.
	SnapshotMiB int `yaml:"snapshot_mib_per_second" range:"1 to 100000" zero:"no limit"`
}

// ClusterTLSConfig encrypts the traffic between nodes: on all of them or on none. The files
// are read again when they change.
type ClusterTLSConfig struct {
	// PEM certificate file, with the node ID as a DNS name. It may name several nodes.
	Cert string `yaml:"cert" zero:"from cluster.credentials, or off"`
	// PEM private key file.
	Key string `yaml:"key" zero:"off"`
	// PEM file of the CAs that sign node certificates.
	CA string `yaml:"ca" zero:"off"`
}

// reachedAt is where other nodes reach Listen.
func (c *ClusterConfig) reachedAt() string { return cmp.Or(c.Advertise, c.Listen) }

// gossipReachedAt is where they reach Gossip.
func (c *ClusterConfig) gossipReachedAt() string {
	if c.GossipAdvertise != "" || c.Advertise == "" {
		return cmp.Or(c.GossipAdvertise, c.Gossip)
	}
	host, _, err := net.SplitHostPort(c.Advertise)
	_, port, err2 := net.SplitHostPort(c.Gossip)
	if err != nil || err2 != nil {
		return c.Gossip // told by validate
	}
	return net.JoinHostPort(host, port)
}

func (c *ClusterTLSConfig) files() tlsfiles.Files {
	return tlsfiles.Files{Cert: c.Cert, Key: c.Key, ClientCA: c.CA}
}

// open says who else is let in, and how to change that.
func (c *ClusterConfig) open() []string {
	if c.OtherSecret == "" {
		return nil
	}
	return []string{"cluster.other_secret is also accepted: once every node has the new cluster.secret, remove cluster.other_secret and do a rolling restart"}
}

// secretBytesMin keeps guessing out of reach.
const secretBytesMin = 16

func (c *NodeConfig) validate(problem problems) {
	if err := cluster.ValidateNodeID(c.ID); err != nil {
		problem("node.id", "%v", err)
	}
	if err := cluster.ValidateZone(c.Zone); err != nil {
		problem("node.zone", "%v", err)
	}
	if c.Data == "" {
		problem("node.data", "is empty: specify a directory on a local disk")
	}
}

func (c *ClusterConfig) validate(problem problems) {
	if c.Secret == "" {
		problem("cluster.secret", "is empty: use the same random string on every node, or start this node with --join and a token from sluice cluster invite")
	} else if len(c.Secret) < secretBytesMin {
		problem("cluster.secret", "has %d bytes, want at least %d: use the same random string on every node", len(c.Secret), secretBytesMin)
	}
	if n := len(c.OtherSecret); n > 0 && n < secretBytesMin {
		problem("cluster.other_secret", "has %d bytes, want at least %d, or none", n, secretBytesMin)
	}
	if strings.HasPrefix(c.Secret, "change-me") {
		problem("cluster.secret", "is the example value: generate a secret with head -c 24 /dev/urandom | base64")
	}
	if c.Advertise == "" {
		validateReachable("cluster.listen", c.Listen, "the other nodes can reach, here or in cluster.advertise", problem)
	} else {
		validateListen("cluster.listen", c.Listen, problem)
		validateReachable("cluster.advertise", c.Advertise, "the other nodes can reach", problem)
	}
	if c.Advertise == "" && c.GossipAdvertise == "" {
		validateReachable("cluster.gossip", c.Gossip, "the other nodes can reach, here or in cluster.gossip_advertise", problem)
	} else {
		validateListen("cluster.gossip", c.Gossip, problem)
		validateReachable("cluster.gossip_advertise", c.gossipReachedAt(), "the other nodes can reach", problem)
	}
	if t := c.TLS; (t.Cert == "" || t.Key == "" || t.CA == "") && t != (ClusterTLSConfig{}) {
		problem("cluster.tls", "is incomplete: set cert, key and ca to PEM files, or none of them")
	}
}

func validateListen(key, addr string, problem problems) {
	if _, _, err := net.SplitHostPort(addr); err != nil {
		problem(key, "%q is not host:port", addr)
	}
}

// validateReachable checks an address that others are told.
func validateReachable(key, addr, who string, problem problems) {
	host, _, err := net.SplitHostPort(addr)
	switch {
	case err != nil:
		problem(key, "%q is not host:port", addr)
	case host == "" || net.ParseIP(host).IsUnspecified():
		problem(key, "%q is a wildcard address: specify an address that %s", addr, who)
	}
}
