package e2e

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/dev/simulate"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// deviceLoad is simulated devices behind a load balancer, each with a connection and a message a second.
type deviceLoad struct {
	t       *testing.T
	lb      *roundRobin
	ctx     context.Context
	stop    func()
	running sync.WaitGroup
	fleets  []*simulate.Simulator
	devices []int // of each
}

func newDeviceLoad(t *testing.T, lb *roundRobin) *deviceLoad {
	ctx, cancel := context.WithCancel(t.Context())
	l := &deviceLoad{t: t, lb: lb, ctx: ctx}
	l.stop = func() {
		cancel()
		l.running.Wait()
	}
	t.Cleanup(l.stop)
	return l
}

// more returns when about all of the new devices have published.
func (l *deviceLoad) more(devices int) {
	s, err := simulate.New(slog.New(slog.DiscardHandler), simulate.Config{
		Brokers: []string{l.lb.Addr()}, Devices: devices, ConnectionsMax: devices, Prefix: fmt.Sprintf("f%d-", len(l.fleets)), Window: 64, DrainTimeout: settleMax,
	})
	if err != nil {
		l.t.Fatal(err)
	}
	l.fleets, l.devices = append(l.fleets, s), append(l.devices, devices)
	l.running.Go(func() {
		if err := s.Run(l.ctx); err != nil {
			l.t.Errorf("devices: %v", err)
		}
	})
	testenv.Eventually(l.t, "the devices publish", func() bool { return s.Stats().Acknowledged >= int64(devices) })
}

// judge ends the load. Every message must have been acknowledged, and be there once.
func (l *deviceLoad) judge(n *devcluster.Node) {
	t := l.t
	t.Helper()
	l.stop()
	var acknowledged, resent, stored int64
	var slowest, p99 time.Duration
	for i, fleet := range l.fleets {
		s := fleet.Stats()
		if s.Acknowledged != s.Published || s.Refused+s.Quarantined+s.Unanswered > 0 || s.Skipped > s.Overslept {
			t.Errorf("devices: %+v", s)
		}
		acknowledged, resent, slowest, p99 = acknowledged+s.Acknowledged, resent+s.Resent, max(slowest, s.Max), max(p99, s.P99)
		for d := range l.devices[i] {
			rows, err := readings(t.Context(), n, fmt.Sprintf("f%d-%05d", i, d))
			if err != nil {
				t.Fatal(err)
			}
			for _, r := range rows {
				if r.Sensor == "temperature" {
					stored++
				}
			}
		}
	}
	applied := l.noneRefused(n)
	if applied != acknowledged || stored != acknowledged {
		t.Errorf("%d messages were acknowledged, the ledger has %d, and queries find %d", acknowledged, applied, stored)
	}
	t.Logf("%d published, acknowledged and stored; %d sent again after a disconnect; acknowledgements: p99 %v, slowest %v", acknowledged, resent, p99, slowest)
}

// noneRefused asks the ledger, which also has what a client sends again by itself, but only of nodes that run.
func (l *deviceLoad) noneRefused(n *devcluster.Node) (applied int64) {
	l.t.Helper()
	ledger, err := clientOf(l.t, n).Ledger(l.t.Context())
	if err != nil || ledger.Totals.Refused+ledger.Totals.Quarantined > 0 {
		l.t.Errorf("ledger: %+v, %v", ledger.Totals, err)
	}
	return int64(ledger.Totals.Applied)
}

// carried is what one node does.
type carried struct{ clients, replicas, leaders, publishes, logBytes, cpu float64 }

// carries measures and prints what each node does, and returns the most of each.
func carries(t *testing.T, title string, nodes []*devcluster.Node) (most carried) {
	t.Helper()
	const span = 10 * time.Second
	sample := func() (out []carried) {
		for _, n := range nodes {
			out = append(out, carried{publishes: metric(t, n, "sluice_broker_publishes_total"), logBytes: metric(t, n, "sluice_wal_written_bytes_total"), cpu: metric(t, n, "process_cpu_seconds_total")})
		}
		return out
	}
	began, before := time.Now(), sample()
	time.Sleep(span)
	seconds, after := time.Since(began).Seconds(), sample()
	plan := planOf(t, nodes[0], "--dry-run")
	fmt.Printf("\n%s\n", title)
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(w, "NODE\tCLIENTS\tREPLICAS\tLEADERS\tPUBLISHES/s\tLOG KiB/s\tCPU %\t")
	for i, n := range nodes {
		c := carried{publishes: (after[i].publishes - before[i].publishes) / seconds, logBytes: (after[i].logBytes - before[i].logBytes) / seconds, cpu: (after[i].cpu - before[i].cpu) / seconds}
		for _, p := range plan.Nodes {
			if string(p.ID) == n.ID && p.Clients != nil {
				c.clients, c.replicas, c.leaders = float64(*p.Clients), float64(p.Now.Replicas), float64(p.Now.Leaders)
			}
		}
		fmt.Fprintf(w, "%s\t%.0f\t%.0f\t%.0f\t%.0f\t%.0f\t%.1f\t\n", n.ID, c.clients, c.replicas, c.leaders, c.publishes, c.logBytes/1024, 100*c.cpu)
		most = carried{max(most.clients, c.clients), max(most.replicas, c.replicas), max(most.leaders, c.leaders), max(most.publishes, c.publishes), max(most.logBytes, c.logBytes), max(most.cpu, c.cpu)}
	}
	if err := w.Flush(); err != nil {
		t.Fatal(err)
	}
	return most
}

// shows runs a command for the eyes of whoever runs the drill.
func shows(t *testing.T, n *devcluster.Node, args ...string) {
	t.Helper()
	fmt.Printf("\n$ sluice %s\n", strings.Join(args, " "))
	cmd := testcluster.Command(t, append(args, "--api", "http://"+n.HTTP)...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stdout
	if err := cmd.Run(); err != nil {
		t.Fatalf("sluice %s: %v", strings.Join(args, " "), err)
	}
}

// TestElasticityDrill is make elasticity-drill. On one machine more nodes bring no cores, so it judges by what each carries.
func TestElasticityDrill(t *testing.T) {
	if os.Getenv("SLUICE_DRILL_NODES") == "" {
		t.Skip("make elasticity-drill runs it")
	}
	nodes, _ := strconv.Atoi(setting(t, "SLUICE_DRILL_NODES"))
	devices, _ := strconv.Atoi(setting(t, "SLUICE_DRILL_DEVICES"))
	if !slices.Contains([]int{6, 9, 12, 15}, nodes) || devices < 30 || devices > 1000 {
		t.Fatal("NODES is 6, 9, 12 or 15, and DEVICES 30 to 1000")
	}
	c := testcluster.Start(t, func(o *devcluster.Options) { o.Shards, o.FlushInterval = 30, 0 })
	first := c.Nodes()[0]
	lb := newRoundRobin(t, c.Nodes())
	load := newDeviceLoad(t, lb)
	load.more(devices)
	base := carries(t, fmt.Sprintf("%d devices on 3 nodes", devices), c.Nodes())
	load.more(4 * devices)
	peak := carries(t, fmt.Sprintf("%d devices on 3 nodes", 5*devices), c.Nodes())

	zones := slices.Repeat([]string{"a", "b", "c"}, nodes/3-1)
	shows(t, first, "rebalance", "--dry-run", "--add", strings.Join(zones, ","))
	fmt.Printf("\nstarting %d more nodes\n", len(zones))
	addNodes(t, c, zones...)
	lb.use(c.Nodes())
	shows(t, first, "rebalance", "--clients")
	grown := carries(t, fmt.Sprintf("%d devices on %d nodes", 5*devices, nodes), c.Nodes())
	// Placement and spreading leave a tenth of unevenness, and a replica more is a sixth.
	if share := 1.3 * 3 / float64(nodes); grown.clients > share*peak.clients || grown.replicas > share*peak.replicas || grown.leaders > share*peak.leaders+1 || grown.logBytes >= peak.logBytes {
		t.Errorf("the fullest of %d nodes carries %+v, of three %+v", nodes, grown, peak)
	}

	shows(t, first, "nodes", "remove", c.Nodes()[nodes-1].ID, "--dry-run")
	for i := nodes - 1; i >= 3; i-- {
		load.noneRefused(first)
		shows(t, first, "nodes", "remove", c.Nodes()[i].ID)
		lb.use(c.Nodes()[:i])
		testenv.Eventually(t, "its process ends", func() bool { return !c.Nodes()[i].Running() })
	}
	shows(t, first, "rebalance")
	placed(t, first, "three nodes are left", func(st *v1.Status, _ map[string]int) bool { return len(st.Nodes) == 3 && len(st.Alarms) == 0 })
	fmt.Printf("\nthe fullest node, beside that of the beginning:\n")
	for _, row := range []struct {
		nodes int
		carried
	}{{3, peak}, {nodes, grown}} {
		fmt.Printf("  5x load on %2d nodes: clients %.1fx, publishes %.1fx, log %.1fx, CPU %.1fx\n", row.nodes, row.clients/base.clients, row.publishes/base.publishes, row.logBytes/base.logBytes, row.cpu/base.cpu)
	}
	load.judge(first)
}
