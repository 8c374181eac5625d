package simcluster

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/cluster/gossip"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/internal/node"
	"github.com/sluice-iot/sluice/internal/node/simhost"
	"github.com/sluice-iot/sluice/telemetry"
)

// requestTimeout bounds a use of the API.
const requestTimeout = 10 * time.Second

var errCrash = errors.New("crashed by the simulation")

// Node is one node through all its restarts.
type Node struct {
	cluster *Cluster
	id      telemetry.NodeID
	zone    telemetry.Zone
	host    string // its IP address
	clock   *clock.Clock

	mu     sync.Mutex // over starts and ends
	disk   *vfs.Mem
	lives  int
	up     bool
	gone   bool // drained and evicted
	power  *atomic.Bool
	cancel context.CancelCauseFunc
	ended  chan error
	fresh  atomic.Pointer[vfs.Mem] // since the node has set the one before aside
	parts  atomic.Pointer[func() simhost.Parts]
}

// ID returns the name of the node, such as n0.
func (n *Node) ID() telemetry.NodeID { return n.id }

// Parts returns the components of a running node, or the zero value.
func (n *Node) Parts() simhost.Parts {
	if parts := n.parts.Load(); parts != nil {
		return (*parts)()
	}
	return simhost.Parts{}
}

func newLogger() *slog.Logger {
	if os.Getenv("SIM_LOG") != "" {
		return slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug}))
	}
	return slog.New(slog.DiscardHandler)
}

// configure sets small limits, so that a short test has snapshots, truncations and scrubs.
func (n *Node) configure(cfg *node.Config, dir string) {
	cfg.Node = node.NodeConfig{ID: n.id, Zone: n.zone, Data: dir}
	cfg.Cluster = node.ClusterConfig{
		Listen:      n.host + ":7400",
		Gossip:      n.host + ":7401",
		Secret:      secret,
		SnapshotMiB: 64,
		InitClosed:  new(false),
		Seeds:       []string{"10.0.0.1:7401", "10.0.0.2:7401", "10.0.0.3:7401"},
	}
	cfg.MQTT.Listen = n.host + ":1883"
	cfg.HTTP.Listen = n.host + ":8080"
	cfg.HTTP.Auth.Anonymous = rbac.Admin
	cfg.Flush.Interval = 2 * time.Second
	cfg.WAL.SegmentMiB = 1
	cfg.WAL.SnapshotKiB = 48
	cfg.WAL.TrailingEntries = 16
	cfg.WAL.ScrubEvery = 10 * time.Second
	cfg.Store.ScrubEvery = 10 * time.Second
	if n.cluster.cfg.Seed%2 == 0 {
		cfg.WAL.LatencyBudget = 50 * time.Millisecond
	}
	if n.cluster.cfg.Configure != nil {
		n.cluster.cfg.Configure(cfg)
	}
}

func (n *Node) data(life int) string {
	return filepath.Join(n.cluster.dir, string(n.id), strconv.Itoa(life))
}

// Start starts a node that is down, and does not wait for it.
func (n *Node) Start() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.up || n.gone {
		return
	}
	n.renewed()
	n.power = &atomic.Bool{}
	n.power.Store(true)
	n.ended = make(chan error, 1)
	n.up = true
	var ctx context.Context
	ctx, n.cancel = context.WithCancelCause(context.Background())
	machine := n.machine(n.power)
	dir := n.data(n.lives)
	ended := n.ended
	go func() {
		ended <- node.RunSimulated(ctx, newLogger(), machine, func(cfg *node.Config) { n.configure(cfg, dir) })
	}()
}

// machine returns a machine that sends nothing once power is false.
func (n *Node) machine(power *atomic.Bool) simhost.Machine {
	network, gossipAddr := n.cluster.net, n.host+":7401"
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		if !power.Load() {
			return nil, syscall.ENETDOWN
		}
		return network.Dial(n.host)(ctx, addr)
	}
	send := func(to string, data []byte) {
		if power.Load() {
			network.Send(gossipAddr, to, data)
		}
	}
	return simhost.Machine{
		Listen:  func(addr string) (net.Listener, error) { return network.Listen(addr), nil },
		Dial:    dial,
		Disk:    n.disk,
		Clock:   n.clock,
		Gossip:  func() gossip.Transport { return network.Memberlist(gossipAddr, send, dial) },
		Started: func(parts func() simhost.Parts) { n.parts.Store(&parts) },
		Restarting: func(cause error, damaged bool) vfs.FS {
			n.cluster.Note("%s restarts itself: %v", n.id, cause)
			if !damaged {
				return nil
			}
			disk := vfs.NewMem() // the node sets its directory aside, which does not have the log and the Parquet files
			n.fresh.Store(disk)
			return disk
		},
	}
}

// renewed takes note of the disk that a damaged node has gone on with.
func (n *Node) renewed() {
	if d := n.fresh.Swap(nil); d != nil {
		n.disk = d
	}
}

// Stop stops the node as SIGTERM does, and waits for its end.
func (n *Node) Stop() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.halt(nil)
}

func (n *Node) halt(cause error) {
	if !n.up {
		return
	}
	n.cancel(cause)
	if err := <-n.ended; err != nil && cause == nil {
		n.cluster.t.Errorf("%s stopped with %v", n.id, err)
	}
	n.up = false
	n.parts.Store(nil)
}

// Crash ends the node as kill -9 does.
func (n *Node) Crash() {
	n.cluster.Note("kill %s", n.id)
	n.crash(false, false, nil)
}

// LosePower ends the node without a word to its peers, and discards its unsynced writes.
func (n *Node) LosePower() {
	n.cluster.Note("power-loss of %s", n.id)
	n.crash(true, false, nil)
}

// Pause stops all traffic of the node until Cluster.Heal. Clients can still connect and send.
func (n *Node) Pause() {
	n.cluster.Note("pause %s", n.id)
	n.cluster.net.Pause(n.host)
}

// crash takes a node away in one moment. With loss, unsynced writes survive by chance, or with a nil rng not at all.
// wipe leaves nothing.
func (n *Node) crash(loss, wipe bool, rng *rand.Rand) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.up {
		return
	}
	n.renewed()
	n.power.Store(false)
	n.cluster.net.Down(n.host, !loss)
	switch {
	case wipe:
		n.disk = vfs.NewMem()
	case loss:
		n.disk = n.disk.CrashClone(rng)
	default:
		n.disk = n.disk.Clone()
	}
	if !wipe {
		if err := copyTree(n.data(n.lives), n.data(n.lives+1)); err != nil {
			n.cluster.t.Errorf("keep the directory of %s: %v", n.id, err)
		}
	}
	n.lives++
	n.halt(errCrash)
}

// copyTree copies what a directory holds right now, while somebody works in it.
func copyTree(from, to string) error {
	return filepath.WalkDir(from, func(path string, d fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		at := filepath.Join(to, strings.TrimPrefix(path, from))
		if d.IsDir() {
			return os.MkdirAll(at, 0o750)
		}
		b, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		return os.WriteFile(at, b, 0o600)
	})
}

// Ready returns nil if the node takes publishes and every shard has a leader.
func (n *Node) Ready() error {
	return n.Ask(func(ctx context.Context, cl *client.Client) error { return cl.Ready(ctx) })
}

// URL is the address of the node's API, for the client that HTTP returns.
func (n *Node) URL() string { return "http://" + n.host + ":8080" }

// HTTP returns a client on the simulated network, which keeps no connection open.
func (c *Cluster) HTTP() *http.Client {
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return c.net.Dial(clientHost)(ctx, addr) }
	return &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial}}
}

// Ask calls f with a client of the node's API that does not retry.
func (n *Node) Ask(f func(context.Context, *client.Client) error) error {
	cl, err := client.New(client.Config{URL: n.URL(), HTTP: n.cluster.HTTP(), Retries: -1})
	if err != nil {
		return err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	return f(ctx, cl)
}
