package devcluster

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/goccy/go-yaml"

	"github.com/sluice-iot/sluice/internal/lib/vfs"
)

// Options of a cluster.
type Options struct {
	Binary   string   // the sluice executable
	Dir      string   // everything is below it; created when absent
	Nodes    int      // 1 to nodesMax
	Zones    []string // node i is in zone i modulo their number
	MQTTPort int      // of node 0; node i has MQTTPort+i
	HTTPPort int      // of node 0
	CoAPPort int      // node i serves CoAP on CoAPPort+2i unless Secure is set, and DTLS on the next port; 0: off
	Shards   uint32   // used when the cluster is created
	Replicas int      // of each shard, likewise; 0 is 3, or as many as there are nodes
	Database string   // postgres:// URL; "" is the embedded store
	// LogMaxMiB is how much disk the log of a node may take; 0 is what there is.
	LogMaxMiB int
	// Flush and LogLevel go into the nodes' configuration; zero values leave
	// the defaults.
	FlushInterval time.Duration
	LogLevel      string
	Environ       []string // added to the nodes' environment
	// Hosts are the addresses of the nodes, Prefix comes before the command of
	// node i: together they put nodes into network namespaces. Empty is loopback.
	Hosts  []string
	Prefix func(i int) []string
	Debug  bool // every node serves profiles on a free port, see NodeInfo
	// Secure is TLS on all ports, with certificates of an authority of the cluster's own, and an API that wants tokens.
	Secure bool
	// Edge adds a CA and the shared port, which edge agents need. Node i listens on SharedPort+i, or on a free port if that is 0.
	Edge       bool
	SharedPort int
	// OwnSessions starts each node in its own session. Linux may share the CPU among sessions rather than processes, and every
	// backend of PostgreSQL has one. Three nodes in one session then get as much CPU time as a single backend.
	OwnSessions bool
	// Standby leaves the nodes empty, for a restore: Start returns when they know each other.
	Standby bool
	// Advertise returns the address at which other nodes reach a node's cluster port, such as that of a relay. It may be nil.
	Advertise func(listen string) (string, error)
	// Launch replaces the processes of the operating system, for a simulation. It may be nil.
	Launch Launcher
}

const (
	nodesMax   = 9  // keeps a laptop usable
	segmentMiB = 16 // a new log prepares four segments; smaller ones make the first start quicker
)

// namedPort is a port of node 0 with the name of its flag.
type namedPort struct {
	name string
	port int
}

func (o *Options) ports() []namedPort {
	ports := []namedPort{{"mqtt-port", o.MQTTPort}, {"http-port", o.HTTPPort}}
	if o.Edge && o.SharedPort != 0 {
		ports = append(ports, namedPort{"shared-port", o.SharedPort})
	}
	return ports
}

// Validate returns every problem at once.
func (o *Options) Validate() error {
	var errs []error
	if o.Nodes < 1 || o.Nodes > nodesMax {
		errs = append(errs, fmt.Errorf("nodes is %d: use 1 to %d", o.Nodes, nodesMax))
	}
	if len(o.Hosts) > 0 && len(o.Hosts) != o.Nodes {
		errs = append(errs, fmt.Errorf("hosts has %d addresses for %d nodes: specify one per node, or none", len(o.Hosts), o.Nodes))
	}
	if len(o.Zones) == 0 {
		errs = append(errs, errors.New("zones is empty: specify at least one, such as a,b,c"))
	}
	for _, p := range o.ports() {
		if p.port < 1 || p.port+o.Nodes > 65536 {
			errs = append(errs, fmt.Errorf("%s is %d: use 1 to %d", p.name, p.port, 65536-o.Nodes))
		}
	}
	if o.CoAPPort < 0 || o.CoAPPort+2*o.Nodes > 65536 {
		errs = append(errs, fmt.Errorf("coap-port is %d: use 1 to %d", o.CoAPPort, 65536-2*o.Nodes))
	}
	if apart := o.HTTPPort - o.MQTTPort; len(o.Hosts) == 0 && max(apart, -apart) < o.Nodes {
		errs = append(errs, fmt.Errorf("mqtt-port %d and http-port %d are too close: nodes use consecutive ports, so %d nodes need them at least %d apart", o.MQTTPort, o.HTTPPort, o.Nodes, o.Nodes))
	}
	return errors.Join(errs...)
}

// NodeInfo is a node in dev.json.
type NodeInfo struct {
	ID   string   `json:"id"`
	PID  int      `json:"pid"`
	Zone string   `json:"zone"`
	MQTT string   `json:"mqtt"` // host:port
	HTTP string   `json:"http"` // host:port
	Data string   `json:"data"` // its data directory
	Cmd  []string `json:"cmd"`  // starts it again
	// Debug is host:port of its profiles, if Options.Debug asked for them.
	Debug string `json:"debug,omitempty"`
	// CA is the file of the authority whose certificates the node shows, if Options.Secure asked for TLS.
	CA string `json:"ca,omitempty"`
	// Shared is host:port of the shared port, if Options.Edge asked for it.
	Shared string `json:"shared,omitempty"`
	// CoAP and CoAPS are the UDP addresses without and with DTLS, if Options.CoAPPort is set.
	CoAP  string `json:"coap,omitempty"`
	CoAPS string `json:"coaps,omitempty"`
}

type devFile struct {
	Nodes []NodeInfo `json:"nodes"`
}

// Cluster is a running local cluster.
type Cluster struct {
	logger *slog.Logger
	opt    Options
	seeds  []string // gossip addresses of the first nodes

	mu     sync.Mutex // over nodes' processes and dev.json
	nodes  []*Node
	exited chan *Node // every unexpected end of a process
}

// Start prepares the directory, starts the processes and initialises the
// cluster if it is new. It returns when all nodes answer; WaitReady waits for
// the leaders.
func Start(ctx context.Context, logger *slog.Logger, opt Options) (*Cluster, error) {
	if err := opt.Validate(); err != nil {
		return nil, err
	}
	dir, err := filepath.Abs(opt.Dir)
	if err != nil {
		return nil, fmt.Errorf("find directory: %w", err)
	}
	opt.Dir = dir
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return nil, fmt.Errorf("create directory for the local cluster: %w: choose another with --data", err)
	}
	c := &Cluster{logger: logger, opt: opt, exited: make(chan *Node, nodesMax)}
	release, err := c.claimPorts()
	if err != nil {
		return nil, err
	}
	err = c.configure() // the nodes' other ports must not be among these
	release()
	if err != nil {
		return nil, err
	}
	for _, n := range c.nodes {
		if err := n.Start(); err != nil {
			return nil, errors.Join(err, c.Stop(ctx))
		}
	}
	if err := c.initialise(ctx); err != nil {
		return nil, errors.Join(err, c.Stop(context.WithoutCancel(ctx)))
	}
	return c, nil
}

// Nodes lists the nodes in the order of their ids.
func (c *Cluster) Nodes() []*Node { return c.nodes }

// Exited delivers nodes whose process ended without being told to.
func (c *Cluster) Exited() <-chan *Node { return c.exited }

// claimPorts listens on the nodes' ports until release is called. It finds out early,
// with a clear word, what a node would find late.
func (c *Cluster) claimPorts() (release func(), err error) {
	var claimed []net.Listener
	release = func() {
		for _, l := range claimed {
			_ = l.Close() // nobody has connected
		}
	}
	if len(c.opt.Hosts) > 0 {
		return release, nil // their ports are not ours to try
	}
	for i := range c.opt.Nodes {
		for _, p := range c.opt.ports() {
			p.port += i
			l, err := net.Listen("tcp", loopback(p.port))
			if err != nil {
				release()
				return nil, fmt.Errorf("port %d is in use: stop the process listening on it, or choose other ports with --%s: %w", p.port, p.name, err)
			}
			claimed = append(claimed, l)
		}
	}
	return release, nil
}

// addr is an address of node i.
func (c *Cluster) addr(i, port int) string {
	if len(c.opt.Hosts) > 0 {
		return net.JoinHostPort(c.opt.Hosts[i], strconv.Itoa(port))
	}
	return loopback(port)
}

func loopback(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

// segmentMiB is smaller where the log must be small.
func (o *Options) segmentMiB() int {
	if o.LogMaxMiB > 0 {
		return max(1, min(segmentMiB, o.LogMaxMiB/8))
	}
	return segmentMiB
}

// configure writes one configuration file per node.
func (c *Cluster) configure() error {
	first, err := FreePorts(4 * c.opt.Nodes)
	if err != nil {
		return err
	}
	gossip, debug := first+c.opt.Nodes, first+2*c.opt.Nodes
	for i := range c.opt.Nodes {
		c.seeds = append(c.seeds, c.addr(i, gossip+i))
	}
	for i := range c.opt.Nodes {
		at := addresses{
			mqtt: c.addr(i, c.opt.MQTTPort+i), http: c.addr(i, c.opt.HTTPPort+i),
			mux: c.addr(i, first+i), gossip: c.addr(i, gossip+i), debug: loopback(debug + i),
			shared: c.addr(i, cmp.Or(c.opt.SharedPort, debug+c.opt.Nodes)+i),
		}
		if _, err := c.configureNode(c.opt.Zones[i%len(c.opt.Zones)], at); err != nil {
			return err
		}
	}
	return nil
}

// addresses of one node.
type addresses struct{ mqtt, http, mux, gossip, debug, shared string }

// configureNode writes the configuration of the next node and adds it.
func (c *Cluster) configureNode(zone string, at addresses) (*Node, error) {
	i := len(c.nodes)
	id := "n" + strconv.Itoa(i)
	info := NodeInfo{ID: id, Zone: zone, MQTT: at.mqtt, HTTP: at.http, Data: filepath.Join(c.opt.Dir, id)}
	cluster := map[string]any{"listen": at.mux, "gossip": at.gossip, "seeds": c.seeds}
	if c.opt.Advertise != nil {
		addr, err := c.opt.Advertise(at.mux)
		if err != nil {
			return nil, err
		}
		cluster["advertise"] = addr
	}
	cfg := map[string]any{
		"node":    map[string]any{"id": id, "zone": info.Zone, "data": info.Data},
		"cluster": cluster,
		"mqtt":    map[string]any{"listen": info.MQTT},
		"http":    map[string]any{"listen": info.HTTP},
		"wal":     map[string]any{"segment_mib": c.opt.segmentMiB(), "max_mib": c.opt.LogMaxMiB},
	}
	if len(c.opt.Hosts) > 0 { // the default is open only on loopback; Secure replaces the section http
		cluster["init_closed"] = false
		cfg["http"] = map[string]any{"listen": info.HTTP, "auth": map[string]any{"anonymous": "admin"}}
	}
	if c.opt.Edge {
		info.Shared = at.shared
		cfg["shared"] = map[string]any{"listen": at.shared}
	}
	if port := c.opt.CoAPPort; port > 0 {
		if info.CoAPS = c.addr(i, port+2*i+1); !c.opt.Secure {
			info.CoAP = c.addr(i, port+2*i)
		}
		cfg["coap"] = map[string]any{"listen": info.CoAP, "dtls_listen": info.CoAPS}
	}
	if err := c.trust(&info, cfg); err != nil {
		return nil, err
	}
	if c.opt.Database != "" {
		cfg["store"] = map[string]any{"database": c.opt.Database}
	}
	if c.opt.FlushInterval > 0 {
		cfg["flush"] = map[string]any{"interval": c.opt.FlushInterval.String()}
	}
	if c.opt.LogLevel != "" {
		cfg["log"] = map[string]any{"level": c.opt.LogLevel}
	}
	if c.opt.Debug {
		info.Debug = at.debug
		cfg["debug"] = map[string]any{"listen": info.Debug}
	}
	b, err := yaml.Marshal(cfg)
	if err != nil {
		return nil, fmt.Errorf("encode configuration of %s: %w", id, err)
	}
	path := filepath.Join(c.opt.Dir, id+".yaml")
	if err := os.WriteFile(path, b, 0o600); err != nil {
		return nil, fmt.Errorf("write configuration of %s: %w", id, err)
	}
	if c.opt.Prefix != nil {
		info.Cmd = c.opt.Prefix(i)
	}
	info.Cmd = append(info.Cmd, c.opt.Binary, "node", "--config", path)
	n := &Node{NodeInfo: info, cluster: c}
	c.nodes = append(c.nodes, n)
	return n, nil
}

// Add starts one more node, on free ports. It is not for use beside other methods.
func (c *Cluster) Add(zone string) (*Node, error) {
	p, err := FreePorts(6)
	if err != nil {
		return nil, err
	}
	i := len(c.nodes)
	n, err := c.configureNode(zone, addresses{
		mqtt: c.addr(i, p), http: c.addr(i, p+1), mux: c.addr(i, p+2), gossip: c.addr(i, p+3), debug: loopback(p + 4), shared: c.addr(i, p+5),
	})
	if err != nil {
		return nil, err
	}
	return n, n.Start()
}

// secret is made once per directory.
func (c *Cluster) secret() (string, error) {
	path := filepath.Join(c.opt.Dir, "secret")
	b, err := os.ReadFile(path)
	if err == nil {
		return strings.TrimSpace(string(b)), nil
	}
	s := rand.Text()
	if err := os.WriteFile(path, []byte(s+"\n"), 0o600); err != nil {
		return "", fmt.Errorf("write secret of the local cluster: %w", err)
	}
	return s, nil
}

// save writes dev.json; mu is held.
func (c *Cluster) save() error {
	var f devFile
	for _, n := range c.nodes {
		f.Nodes = append(f.Nodes, n.NodeInfo)
	}
	b, err := json.MarshalIndent(f, "", "  ")
	if err != nil {
		return fmt.Errorf("encode dev.json: %w", err)
	}
	path := filepath.Join(c.opt.Dir, "dev.json")
	if err := vfs.ReplaceFileUnsynced(path, append(b, '\n'), 0o644); err != nil {
		return fmt.Errorf("write dev.json: %w", err)
	}
	return nil
}

// Load reads the dev.json below dir.
func Load(dir string) ([]NodeInfo, error) {
	b, err := os.ReadFile(filepath.Join(dir, "dev.json"))
	if err != nil {
		return nil, fmt.Errorf("read the local cluster's dev.json: %w: start one with sluice dev --data %s", err, dir)
	}
	var f devFile
	if err := json.Unmarshal(b, &f); err != nil {
		return nil, fmt.Errorf("read %s/dev.json: %w", dir, err)
	}
	return f.Nodes, nil
}
