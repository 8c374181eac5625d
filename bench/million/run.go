package million

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
)

// Run checks that the machine is large enough, and runs the scenario. A cluster that does not do what it should is
// no error but a failed check of the result, and so is a run that was stopped after its load had begun.
func Run(ctx context.Context, cfg Config) (*Result, error) {
	dir := cmp.Or(cfg.Dir, os.TempDir())
	return runOn(ctx, cfg, dir, func() (resources, error) { return available(dir) })
}

func runOn(ctx context.Context, cfg Config, dir string, available func() (resources, error)) (*Result, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg.dropInapplicable()
	have, err := available()
	if err != nil {
		return nil, err
	}
	need := cfg.needs()
	if cfg.Fit {
		need.disk = diskReserve // the rate is not known yet
	}
	if err := have.suffice(need, dir); err != nil {
		return nil, err
	}
	if entries, _ := os.ReadDir(cfg.Dir); len(entries) > 0 { // one that is not there is made
		return nil, fmt.Errorf("%s is not empty: the ledger must begin at 0, so use another --data", cfg.Dir)
	}
	if cfg.Fit {
		if err := cfg.fit(ctx, available); err != nil {
			return nil, err
		}
		if err := have.suffice(cfg.needs(), dir); err != nil {
			return nil, err
		}
	}
	s := cfg.shape()
	res := &Result{Config: cfg, Rate: s.rate(), Gateways: s.gateways()}
	res.Config.Direct = s.direct
	if cfg.Reference > 0 {
		ref := &run{cfg: &cfg, name: "reference", available: available}
		err := ref.with(ctx, cfg.referenceShape(), func(ctx context.Context) (err error) {
			res.Reference, err = ref.steady(ctx, min(cfg.Reference, cfg.Duration))
			return err
		})
		if err != nil {
			return nil, fmt.Errorf("reference: %w", err)
		}
	}
	r := &run{cfg: &cfg, name: "fleet", available: available}
	if cfg.Table != "" {
		if r.table, err = openTable(ctx, cfg.Table); err != nil {
			return nil, err
		}
	}
	if cfg.Database != "" {
		if r.db, err = openDatabase(ctx, &cfg); err != nil {
			return nil, err
		}
		defer r.db.close()
	}
	err = r.with(ctx, s, func(ctx context.Context) error { return r.scenario(ctx, res) })
	if err != nil && len(r.series) == 0 {
		return nil, err
	}
	if r.db != nil && err == nil {
		fmt.Fprintln(cfg.Progress, "measuring a bare COPY")
		res.BareCopy, err = r.db.bareCopy(ctx, s, res.Steady)
	}
	res.Series, res.MemoryPeak = r.series, r.peak.Load()
	if res.Reference != nil && res.Steady != nil && res.Reference.CPU > 0 {
		res.CostRatio = res.Steady.CPU / res.Reference.CPU
	}
	res.judge(err)
	return res, nil
}

// run is one cluster with one fleet.
type run struct {
	cfg       *Config
	name      string
	available func() (resources, error)
	cluster   *devcluster.Cluster
	clients   []*client.Client // of each node
	fleet     *fleet
	db        *database   // nil with the embedded store
	table     *database   // nil without --table
	reader    *jobsReader // nil without TimescaleDB, and before the steady phase

	processes sync.Mutex // over starting, killing and the process ids

	backlog, memory, peak, disk atomic.Int64

	mu      sync.Mutex
	phase   string
	series  []Second
	doubted time.Duration // see doubt
}

// dir is where the cluster is kept; "" for one that is temporary.
func (r *run) dir() string {
	if r.cfg.Dir == "" {
		return ""
	}
	return filepath.Join(r.cfg.Dir, r.name)
}

// with starts cluster and load, calls do, and ends both. The error is the first that anybody met.
func (r *run) with(ctx context.Context, s shape, do func(context.Context) error) (err error) {
	fmt.Fprintf(r.cfg.Progress, "%s: %d devices, %d of them direct, %d gateways, %.0f messages/s; starting %d nodes\n", r.name, s.devices, s.direct, s.gateways(), s.rate(), nodes)
	setup := r.cfg.Setup
	setup.Dir, setup.Binary = r.dir(), cmp.Or(r.cfg.NodeBinary, setup.Binary)
	var environ []string
	if r.db != nil {
		environ = []string{"SLUICE_STORE_DATABASE=" + r.db.nodesURL}
	}
	if r.cfg.BatchWindow > 0 {
		environ = append(environ, "SLUICE_STORE_BATCH_WINDOW="+r.cfg.BatchWindow.String())
	}
	if r.cfg.LatencyBudget > 0 {
		environ = append(environ, "SLUICE_WAL_LATENCY_BUDGET="+r.cfg.LatencyBudget.String())
	}
	c, stop, err := setup.ClusterWith(ctx, devcluster.Options{Environ: environ, OwnSessions: r.db != nil || r.table != nil})
	if err != nil {
		return err
	}
	// Killed, because a planned stop takes snapshots, for which neither memory nor disk may be left.
	defer func() { err = errors.Join(err, r.each(c.Nodes(), (*devcluster.Node).Kill), stop()) }()
	r.cluster = c
	var addrs []string
	for _, n := range c.Nodes() {
		own, err := n.Client()
		if err != nil {
			return err
		}
		defer own.Close()
		r.clients = append(r.clients, own)
		addrs = append(addrs, n.MQTT)
	}
	if err := r.declareTable(ctx); err != nil {
		return err
	}
	r.fleet, r.phase = newFleet(s, addrs), phaseFirst

	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	wg.Go(func() { fail(r.guard(ctx)) })
	r.fleet.connect(ctx, &wg, fail)
	if err = r.await(ctx, "wait for all clients to connect", func() bool { return r.fleet.connected() == s.connections() }); err == nil {
		r.fleet.begin()
		wg.Go(func() { r.sample(ctx) })
		wg.Go(func() { r.poll(ctx) })
		err = do(ctx)
	}
	if r.reader != nil {
		r.reader.stop()
	}
	return cmp.Or(context.Cause(ctx), err)
}

// each does something with nodes while nobody else does.
func (r *run) each(nodes []*devcluster.Node, do func(*devcluster.Node) error) (err error) {
	r.processes.Lock()
	defer r.processes.Unlock()
	for _, n := range nodes {
		err = errors.Join(err, do(n))
	}
	return err
}

var errPatience = errors.New("exceeded --patience")

const lookEvery = 100 * time.Millisecond

// await waits until something holds, for Patience at most.
func (r *run) await(ctx context.Context, what string, holds func() bool) error {
	for end := time.Now().Add(r.cfg.Patience); !holds(); {
		if time.Now().After(end) {
			return fmt.Errorf("%s: %w of %v", what, errPatience, r.cfg.Patience)
		}
		if err := sleep(ctx, lookEvery); err != nil {
			return err
		}
	}
	return nil
}

const (
	phaseFirst  = "first messages"
	phaseSteady = "steady"
	phaseEnd    = "read back"
)

// enter begins a phase, and returns the counts at its beginning.
func (r *run) enter(phase string) counts {
	r.mu.Lock()
	r.phase = phase
	r.mu.Unlock()
	r.fleet.latency.take(r.fleet.latency.phase)
	return r.fleet.count()
}

// scenario fills the result. A cluster that does not catch up gets no more faults, but is still asked for what it has
// acknowledged.
func (r *run) scenario(ctx context.Context, res *Result) (err error) {
	if res.Steady, err = r.steady(ctx, r.cfg.Duration); err == nil {
		err = r.faults(ctx, res)
	}
	if err == nil {
		res.Jobs, err = r.finishJobs(ctx)
	}
	if err != nil && !errors.Is(err, errPatience) {
		return err
	}
	var failed error
	res.Audit, failed = r.audit(ctx)
	return errors.Join(err, failed)
}

// awaitRegistration waits for the backlog that the first messages have caused, because a new device costs more than a message.
// A database gets three times as long as those messages took. After that, its backlog counts in the steady phase.
func (r *run) awaitRegistration(ctx context.Context) error {
	first := r.fleet.count()
	return r.await(ctx, "wait for the backlog behind the first messages", func() bool {
		now := r.fleet.count()
		backlog := r.backlog.Load()
		stored := backlog >= 0 && float64(backlog) <= r.cfg.shape().rate()*(r.cfg.BatchWindow+2*time.Second).Seconds()
		return now.acked >= first.due && (r.db == nil || stored || now.at-first.at >= min(3*first.at, r.cfg.Patience/2))
	})
}

// steady waits until every device is known and warmed up, and measures for d.
func (r *run) steady(ctx context.Context, d time.Duration) (*Steady, error) {
	for round := range int64(1 + r.cfg.WarmUp) {
		if err := r.await(ctx, "wait for every device's first messages", func() bool { return r.fleet.completed(round) }); err != nil {
			return nil, err
		}
	}
	if err := r.awaitRegistration(ctx); err != nil {
		return nil, err
	}
	if err := sleep(ctx, time.Until(r.fleet.start.Add(r.cfg.BatchWindow))); err != nil {
		return nil, err
	}
	if err := r.startJobs(ctx); err != nil {
		return nil, err
	}
	dbBefore, err := r.databaseWork(ctx)
	if err != nil {
		return nil, err
	}
	before := r.enter(phaseSteady)
	cost, err := bench.MeasureCost(ctx, r.cluster, d, r.dir())
	if err != nil {
		return nil, err
	}
	after := r.fleet.count()
	dbAfter, err := r.databaseWork(ctx)
	if err != nil {
		return nil, err
	}
	acked, seconds := float64(max(after.acked-before.acked, 1)), (after.at - before.at).Seconds()
	perMessage := func(cpu time.Duration) float64 { return cpu.Seconds() * 1e6 / acked }
	s := &Steady{
		Devices: r.fleet.devices, From: before.at.Seconds(), Seconds: seconds,
		Offered: float64(after.due-before.due) / seconds, Acknowledged: float64(after.acked-before.acked) / seconds,
		Latency: r.fleet.latency.take(r.fleet.latency.phase),
		CPU:     perMessage(cost.Nodes), GeneratorCPU: perMessage(cost.Own), Cores: cost.Nodes.Seconds() / seconds,
		BlockMessages: acked / max(cost.Blocks, 1), LogBytes: cost.LogBytes / nodes / acked, Memory: r.memory.Load(),
		Syncs: cost.Syncs / nodes / seconds, CrossZoneBytes: cost.CrossZoneBytes / acked, CPUHeadroom: r.cpuHeadroom(ctx),
	}
	if rows := float64(dbAfter.rows - dbBefore.rows); rows > 0 {
		s.DatabaseRows, s.DatabaseCPU = rows/seconds, (dbAfter.cpu-dbBefore.cpu).Seconds()*1e6/rows
	}
	for _, stage := range cost.Stages {
		s.Stages = append(s.Stages, Stage{Name: stage.Name, CPU: stage.Share * s.CPU})
	}
	return s, nil
}

// cpuHeadroom returns the lowest estimate of the nodes, or nil unless all have one.
func (r *run) cpuHeadroom(ctx context.Context) *float64 {
	lowest := 1.0
	for _, c := range r.clients {
		metrics, err := devcluster.Metrics(ctx, c)
		ratio, ok := metrics[`sluice_node_headroom_ratio{resource="cpu"}`]
		if err != nil || !ok {
			return nil
		}
		lowest = min(lowest, ratio)
	}
	return &lowest
}
