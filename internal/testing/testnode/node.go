package testnode

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/cluster/gossip"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/features/publish"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/internal/node"
	"github.com/sluice-iot/sluice/internal/node/simhost"
	"github.com/sluice-iot/sluice/internal/testing/simnet"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// Node is a running cluster of one node, named n0.
type Node struct {
	simhost.Parts
	// URL is the address of the HTTP API.
	URL string

	tb     testing.TB
	ingest publish.Ingestor // without the faults
	faults atomic.Pointer[Faults]
	log    logBuffer
}

// Options change a node. The zero value is a node that is open to everybody, with three shards.
type Options struct {
	// Config replaces the limits of the HTTP server.
	Config httpapi.Config
	// Rewire replaces other parts of the server.
	Rewire []func(*simhost.API)
	// LogLevel is the lowest level of the records that Log returns.
	LogLevel slog.Level
	// Empty leaves the cluster uninitialised.
	Empty bool
}

// shards is more than one, so that every query merges streams.
const shards = 3

// Start returns a node that is ready, and stops it at the end of the test.
func Start(tb testing.TB, opt Options) *Node {
	tb.Helper()
	n := &Node{tb: tb}
	n.faults.Store(&Faults{})
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		tb.Fatal(err)
	}
	n.URL = "http://" + listener.Addr().String()

	var parts atomic.Pointer[func() simhost.Parts]
	machine := newMachine(listener)
	machine.Started = func(get func() simhost.Parts) { parts.Store(&get) }
	machine.Rewire = func(api *simhost.API) { n.rewire(api, &opt) }
	dir := tb.TempDir()
	ctx, stop := context.WithCancelCause(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		logger := slog.New(slog.NewTextHandler(&n.log, &slog.HandlerOptions{Level: opt.LogLevel}))
		if err := node.RunSimulated(ctx, logger, machine, func(cfg *node.Config) { configure(cfg, dir) }); !errors.Is(err, errTestEnded) {
			tb.Errorf("the node has ended: %v", err)
		}
	}()
	tb.Cleanup(func() {
		stop(errTestEnded) // unlike a cancellation, a cause stops the node without draining it
		<-ended
	})
	n.await("/healthz")
	if !opt.Empty {
		n.initialise((*parts.Load())())
		n.AwaitReady()
	}
	n.Parts = (*parts.Load())()
	n.log.reset()
	return n
}

var errTestEnded = errors.New("the test has ended")

// httpAddress stands for the listener on the loopback interface. The other addresses are on a simulated network.
const (
	httpAddress   = "127.0.0.1:8080"
	gossipAddress = "127.0.0.1:7401"
)

func newMachine(listener net.Listener) simhost.Machine {
	network := simnet.New(rand.New(rand.NewPCG(1, 1)))
	dial := network.Dial("127.0.0.1")
	return simhost.Machine{
		Listen: func(addr string) (net.Listener, error) {
			if addr == httpAddress {
				return listener, nil
			}
			return network.Listen(addr), nil
		},
		Dial:       dial,
		Disk:       vfs.NewMem(),
		Gossip:     func() gossip.Transport { return network.Memberlist(gossipAddress, func(string, []byte) {}, dial) },
		Restarting: func(error, bool) vfs.FS { return nil },
	}
}

func configure(cfg *node.Config, dir string) {
	cfg.Node = node.NodeConfig{ID: "n0", Zone: "a", Data: dir}
	cfg.Cluster = node.ClusterConfig{
		Listen: "127.0.0.1:7400", Gossip: gossipAddress, Secret: "the secret of a cluster under test", SnapshotMiB: 64, InitClosed: new(false),
	}
	cfg.MQTT.Listen = "127.0.0.1:1883"
	cfg.HTTP.Listen = httpAddress
	cfg.HTTP.Auth.Anonymous = rbac.Admin
	cfg.WAL.SegmentMiB = 1
}

func (n *Node) rewire(api *simhost.API, opt *Options) {
	limits := opt.Config
	limits.Node = api.Config.Node
	limits.Version = "test"
	limits.BeforeRead = api.Config.BeforeRead
	limits.Middleware = func(next http.Handler) http.Handler {
		changed := next
		if opt.Config.Middleware != nil {
			changed = opt.Config.Middleware(next)
		}
		return n.intercept(next, changed)
	}
	api.Config = limits
	n.ingest = api.Publish.Ingest
	n.injectFaults(api)
	for _, change := range opt.Rewire {
		change(api)
	}
}

func (n *Node) initialise(parts simhost.Parts) {
	self := meta.Node{ID: "n0", Incarnation: parts.Identity.Incarnation(), Zone: "a", Mux: "127.0.0.1:7400", MQTT: "127.0.0.1:1883", HTTP: httpAddress}
	if err := parts.Meta.Init(n.tb.Context(), meta.InitSpec{Shards: shards, Replicas: 1, Nodes: []meta.Node{self}}); err != nil {
		n.tb.Fatal(err)
	}
}

// setupHeader marks the requests of this package, which bypass the middleware of a test.
const setupHeader = "Test-Setup"

// AwaitReady returns when the cluster is initialised and accepts messages.
func (n *Node) AwaitReady() { n.await("/readyz") }

func (n *Node) await(path string) {
	n.tb.Helper()
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	testenv.Eventually(n.tb, path+" succeeds", func() error {
		request, err := http.NewRequestWithContext(n.tb.Context(), http.MethodGet, n.URL+path, nil)
		if err != nil {
			return err
		}
		request.Header.Set(setupHeader, "true")
		response, err := client.Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK {
			return fmt.Errorf("%s; the log has:\n%s", response.Status, n.Log())
		}
		return nil
	})
}

// Log returns the records since the node became ready.
func (n *Node) Log() string {
	n.log.mu.Lock()
	defer n.log.mu.Unlock()
	return n.log.text.String()
}

type logBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logBuffer) reset() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.text.Reset()
}
