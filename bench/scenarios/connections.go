package scenarios

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/bench/report"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// ConnectionsConfig of the scenario of many idle clients.
type ConnectionsConfig struct {
	Clients  int           `default:"18000" help:"Number of clients, all on one node; each uses a file descriptor in this process and in the node."`
	Watch    time.Duration `default:"10s" help:"How long to measure the idle nodes."`
	All      bool          `help:"Afterwards, connect the same number of clients to each other node."`
	TLS      bool          `help:"Connect the clients of the first node over TLS."`
	Profiles string        `default:"" help:"Directory for per-step CPU profiles of the connected node."`
	bench.Setup
}

// Connections is what clients cost that are connected to one node of three and say
// nothing.
type Connections struct {
	Clients int           `json:"clients"`
	Shards  uint32        `json:"shards"`
	TLS     bool          `json:"tls,omitempty"`
	Steps   []ConnectStep `json:"steps"`
	Idle    []IdleNode    `json:"idle"`
	// Full is the same with as many clients on every node; per connection of the node.
	Full []IdleNode `json:"full,omitempty"`
	// Local is what the connected node holds more than its peers, which hold the
	// replicated sessions as well; Replicated is what a peer holds.
	Local      float64 `json:"local_bytes_per_connection"`
	Replicated float64 `json:"replicated_bytes_per_session_and_node"`

	Checks report.Checks `json:"-"`
}

// ConnectStep is one thing that all clients did.
type ConnectStep struct {
	Name     string  `json:"name"`
	Rate     float64 `json:"per_second"`
	P50      float64 `json:"p50_ms"`
	P99      float64 `json:"p99_ms"`
	Max      float64 `json:"max_ms"`
	CPU      float64 `json:"cpu_us"`           // of the node they connect to
	System   float64 `json:"system_us"`        // the kernel's part of it
	Client   float64 `json:"client_cpu_us"`    // of this process, which is all clients
	PerCore  float64 `json:"per_core_second"`  // what a core that the node has for itself would take
	CPUAll   float64 `json:"cpu_us_all_nodes"` // all three
	LogBytes float64 `json:"log_bytes_per_replica"`
}

// IdleNode is what a node has more while the clients are there than before.
type IdleNode struct {
	Node       string  `json:"node"`
	Connected  bool    `json:"connected"`
	Bytes      float64 `json:"bytes_per_connection"` // heap, stacks and the runtime's own
	RSS        float64 `json:"rss_bytes_per_connection"`
	Goroutines float64 `json:"goroutines_per_connection"`
	CPUBefore  float64 `json:"cpu_ms_per_second_before"`
	CPUIdle    float64 `json:"cpu_ms_per_second_idle"`
}

// unlimited takes away the limit of CONNECTs per second: it is to be seen what a node can do.
const unlimited = "SLUICE_MQTT_LIMITS_CONNECTS=1000000"

// RunConnections connects clients to one node of a fresh cluster: with clean sessions,
// then with sessions that stay, wills, keep-alives and a subscription, and looks at
// what they cost while they are idle.
func RunConnections(ctx context.Context, cfg ConnectionsConfig) (out *Connections, err error) {
	r := connectionsRun{cfg: &cfg, out: &Connections{Clients: cfg.Clients, Shards: cfg.Shards, TLS: cfg.TLS}}
	var stop func() error
	if cfg.TLS {
		r.c, r.addrs, stop, err = cfg.SecureCluster(ctx, unlimited)
	} else if r.c, stop, err = cfg.Cluster(ctx, unlimited); err == nil {
		r.addrs = bench.MQTTAddrs(r.c)
	}
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, stop()) }()
	if err := r.warm(ctx); err != nil {
		return nil, err
	}
	if err := r.durable(ctx); err != nil {
		return nil, err
	}
	if err := r.clean(ctx); err != nil {
		return nil, err
	}
	awake, err := judgeAwake(ctx, &cfg.Setup, r.c)
	r.out.Checks = append(r.out.Checks, awake...)
	return r.out, err
}

type connectionsRun struct {
	cfg   *ConnectionsConfig
	c     *devcluster.Cluster
	out   *Connections
	addrs []string // where clients connect, by node
}

// crowd is newCrowd with the configured transport.
func (r *connectionsRun) crowd(prefix string, n int, durable bool, source int) *crowd {
	all := newCrowd(prefix, n, durable, source)
	if r.cfg.TLS {
		all.speakTLS(false)
	}
	return all
}

// warm makes the nodes take what they take once, however many clients follow.
func (r *connectionsRun) warm(ctx context.Context) error {
	all := r.crowd("warm", min(warmClients, r.cfg.Clients), true, source)
	defer all.leave()
	_, _, err := all.timed(ctx, r.connect(ctx))
	return err
}

const warmClients = 500

// source is where the addresses of clients begin, see newCrowd: not where those of the
// run before began, as a rule.
var source = 2 + rand.IntN(150)

func (r *connectionsRun) clean(ctx context.Context) error {
	if r.cfg.TLS {
		return nil // the handshake hides the difference between clean and durable sessions
	}
	if err := r.gone(ctx); err != nil {
		return err
	}
	fmt.Fprintf(r.cfg.Progress, "%d clients with clean sessions ...\n", r.cfg.Clients)
	all := r.crowd("clean", r.cfg.Clients, false, source+20)
	defer all.leave()
	return r.step(ctx, all, "CONNECT, clean session", r.connect(ctx))
}

func (r *connectionsRun) durable(ctx context.Context) error {
	if err := r.gone(ctx); err != nil {
		return err
	}
	fmt.Fprintf(r.cfg.Progress, "idle without clients, %v ...\n", r.cfg.Watch)
	before, err := r.look(ctx)
	if err != nil {
		return err
	}
	fmt.Fprintf(r.cfg.Progress, "%d clients with persistent sessions ...\n", r.cfg.Clients)
	all := r.crowd("meter", r.cfg.Clients, true, source+10)
	defer all.leave()
	if err := r.step(ctx, all, "CONNECT, durable, will", r.connect(ctx)); err != nil {
		return err
	}
	if err := r.step(ctx, all, "SUBSCRIBE to commands", taking((*member).subscribe)); err != nil {
		return err
	}
	fmt.Fprintf(r.cfg.Progress, "idle with clients, %v ...\n", r.cfg.Watch)
	after, err := r.look(ctx)
	if err != nil {
		return err
	}
	r.out.Checks = append(r.out.Checks, report.Check{Name: "Every idle client is still connected", Passed: int(after[0].connections) == r.cfg.Clients,
		Detail: fmt.Sprintf("%d connected, the node has %.0f", r.cfg.Clients, after[0].connections)})
	r.out.Idle = r.compare(before, after, 1)
	for _, p := range r.out.Idle[1:] {
		r.out.Replicated += p.Bytes / float64(len(r.out.Idle)-1)
	}
	r.out.Local = r.out.Idle[0].Bytes - r.out.Replicated
	if r.cfg.All {
		if err := r.full(ctx, before); err != nil {
			return err
		}
	}
	// Wildcards of different texts: nobody knows them yet. Each is asked for on every shard.
	some := &crowd{members: all.members[:min(wildcardClients, len(all.members))]}
	return r.step(ctx, some, "SUBSCRIBE to a wildcard", taking(func(m *member) error { return m.subscribeTo("sites/" + m.id + "/#") }))
}

// wildcardClients are fewer than the others: a wildcard costs more.
const wildcardClients = 2000

// taking measures what a client does.
func taking(f func(*member) error) func(*member) (time.Duration, error) {
	return func(m *member) (time.Duration, error) {
		began := time.Now()
		err := f(m)
		return time.Since(began), err
	}
}

func (r *connectionsRun) connect(ctx context.Context) func(*member) (time.Duration, error) {
	addr := r.addrs[0]
	return func(m *member) (time.Duration, error) { return m.connect(ctx, addr) }
}

// step lets every client do something, and notes what that took.
func (r *connectionsRun) step(ctx context.Context, all *crowd, name string, f func(*member) (time.Duration, error)) error {
	before, err := r.spent(ctx)
	if err != nil {
		return err
	}
	profiled := r.profile(ctx, name)
	hist, took, err := all.timed(ctx, f)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	after, err := r.spent(ctx)
	if err != nil {
		return err
	}
	n := float64(len(all.members))
	each := func(d time.Duration) float64 { return float64(d.Microseconds()) / n }
	node := each(after.node - before.node)
	r.out.Steps = append(r.out.Steps, ConnectStep{Name: name, Rate: n / took.Seconds(), P50: bench.Quantile(hist, 50), P99: bench.Quantile(hist, 99), Max: bench.Quantile(hist, 100),
		CPU: node, System: each(after.system - before.system), Client: each(after.client - before.client), PerCore: 1e6 / node,
		CPUAll: each(after.CPU - before.CPU), LogBytes: (after.LogBytes - before.LogBytes) / n / bench.ClusterNodes})
	return <-profiled
}

// spending is what everybody has spent so far.
type spending struct {
	bench.Observation               // all nodes
	node, system      time.Duration // the node that is connected to, and the kernel for it
	client            time.Duration // this process
}

func (r *connectionsRun) spent(ctx context.Context) (s spending, err error) {
	if s.Observation, err = bench.Observe(ctx, r.c); err != nil {
		return s, err
	}
	user, system, err := bench.CPUParts(r.c.Nodes()[0].PID)
	if err != nil {
		return s, err
	}
	s.node, s.system = user+system, system
	s.client, err = bench.CPUOf(os.Getpid())
	return s, err
}

// profileSpan is longer than a step on a machine with nothing else to do; what a node does after a
// step is next to nothing.
const profileSpan = 5 * time.Second

// profile writes where the connected node's CPU time goes, if that is wanted.
func (r *connectionsRun) profile(ctx context.Context, step string) <-chan error {
	done := make(chan error, 1)
	if r.cfg.Profiles == "" {
		done <- nil
		return done
	}
	go func() {
		name := strings.Map(func(c rune) rune {
			if c >= 'a' && c <= 'z' {
				return c
			}
			return '-'
		}, strings.ToLower(step))
		done <- bench.SaveProfile(ctx, r.c.Nodes()[0], profileSpan, filepath.Join(r.cfg.Profiles, name+".pprof"))
	}()
	return done
}

// gone waits until the nodes have forgotten the clients of before.
func (r *connectionsRun) gone(ctx context.Context) error {
	for {
		left := 0.0
		for _, n := range r.c.Nodes() {
			v, err := bench.Scrape(ctx, n, "sluice_broker_connections")
			if err != nil {
				return err
			}
			left += v[0]
		}
		if left == 0 {
			return nil
		}
		if err := retry.Sleep(ctx, 200*time.Millisecond); err != nil {
			return fmt.Errorf("wait for %.0f clients to be removed: %w", left, err)
		}
	}
}

// condition is how a node does at a moment.
type condition struct {
	bytes, rss, goroutines, connections float64
	cpu                                 float64 // ms per second
}

// idleAfter is when what the clients caused is over. A node that holds more than 384 MiB gives its memory back later.
const idleAfter = 5 * time.Second

// look waits until the clients are idle, watches the nodes' CPU time, and has each
// collect its garbage.
func (r *connectionsRun) look(ctx context.Context) ([]condition, error) {
	nodes := r.c.Nodes()
	out := make([]condition, len(nodes))
	if err := retry.Sleep(ctx, idleAfter); err != nil {
		return nil, err
	}
	began := time.Now()
	for i, n := range nodes {
		cpu, err := bench.CPUOf(n.PID)
		if err != nil {
			return nil, err
		}
		out[i].cpu = -float64(cpu.Microseconds()) / 1000
	}
	if err := retry.Sleep(ctx, r.cfg.Watch); err != nil {
		return nil, err
	}
	took := time.Since(began).Seconds()
	for i, n := range nodes {
		cpu, err := bench.CPUOf(n.PID)
		if err != nil {
			return nil, err
		}
		out[i].cpu = (out[i].cpu + float64(cpu.Microseconds())/1000) / took
	}
	for i, n := range nodes {
		rss, err := n.Memory() // as operators see it, who collect nothing
		if err != nil {
			return nil, err
		}
		if err := collect(ctx, n.Debug); err != nil {
			return nil, err
		}
		v, err := bench.Scrape(ctx, n, "go_memstats_heap_alloc_bytes", "go_memstats_stack_inuse_bytes", "go_memstats_mspan_inuse_bytes", "go_memstats_mcache_inuse_bytes",
			"go_memstats_other_sys_bytes", "go_goroutines", "sluice_broker_connections")
		if err != nil {
			return nil, err
		}
		out[i].bytes, out[i].rss, out[i].goroutines, out[i].connections = v[0]+v[1]+v[2]+v[3]+v[4], float64(rss), v[5], v[6]
	}
	return out, nil
}

// collect runs the garbage collector of a node, twice: what the first finds unused
// is free after the second.
func collect(ctx context.Context, addr string) error {
	for range 2 {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/debug/pprof/heap?gc=1", nil)
		if err != nil {
			return err
		}
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			return fmt.Errorf("collect garbage: %w", err)
		}
		_, err = io.Copy(io.Discard, res.Body)
		if err = errors.Join(err, res.Body.Close()); err != nil {
			return fmt.Errorf("collect garbage: %w", err)
		}
	}
	return nil
}

// compare tells what the nodes have more than before; the first ones are connected to.
func (r *connectionsRun) compare(before, after []condition, connected int) (out []IdleNode) {
	n := float64(r.cfg.Clients)
	for i, node := range r.c.Nodes() {
		b, a := before[i], after[i]
		out = append(out, IdleNode{Node: node.ID, Connected: i < connected, Bytes: (a.bytes - b.bytes) / n, RSS: (a.rss - b.rss) / n,
			Goroutines: (a.goroutines - b.goroutines) / n, CPUBefore: b.cpu, CPUIdle: a.cpu})
	}
	return out
}

// full fills the other nodes as well, from processes of their own, and looks again.
func (r *connectionsRun) full(ctx context.Context, before []condition) (err error) {
	for i, n := range r.c.Nodes()[1:] {
		fmt.Fprintf(r.cfg.Progress, "%d clients on %s ...\n", r.cfg.Clients, n.ID)
		h, err := startHolder(ctx, Holder{Addr: n.MQTT, Clients: r.cfg.Clients, Prefix: "meter-" + n.ID, Source: source + 30 + 10*i})
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, h.stop()) }()
	}
	after, err := r.look(ctx)
	if err != nil {
		return err
	}
	r.out.Full = r.compare(before, after, len(after))
	return nil
}

// judgeAwake sends a few messages through every node of a cluster that has had none: its figures count only if it works.
func judgeAwake(ctx context.Context, s *bench.Setup, c *devcluster.Cluster) (report.Checks, error) {
	res, err := bench.Run(ctx, bench.Load{Addrs: bench.MQTTAddrs(c), Connections: len(c.Nodes()), Window: 16, Devices: 16, Most: 64, Duration: time.Minute, Seed: s.Seed})
	if err != nil {
		return nil, fmt.Errorf("publish after the measurement: %w", err)
	}
	return bench.JudgeRuns(ctx, c, res), nil
}
