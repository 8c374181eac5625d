package bench

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/bench/report"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/telemetry"
)

// FailoverConfig of the fail-over scenario.
type FailoverConfig struct {
	Kills int `default:"50" help:"Number of times to kill a node."`
	Setup `set:"shards_help=Shards; one client publishes to each."`
}

// Failover is what clients see of the death of a leader's node: the longest time
// without an acknowledgement, in milliseconds, one value per kill and client.
type Failover struct {
	Kills      int     `json:"kills"`
	Clients    int     `json:"clients"` // one per shard, on all nodes in turn
	LoadBefore float64 `json:"load_average_before"`
	LoadAfter  float64 `json:"load_average_after"`
	// Affected clients publish to a shard that the dead node led, or through it.
	Affected  Gaps `json:"affected"`
	Led       Gaps `json:"led"`       // to such a shard, through another node
	Connected Gaps `json:"connected"` // through the dead node
	Others    Gaps `json:"others"`    // neither: the control
	// Longest has one value per kill, that of the affected client that waited longest.
	Longest Gaps `json:"longest_of_a_kill"`
	// Dying is from the signal to the end of the process, which is part of every
	// gap: on a machine whose cores are taken the kernel needs a while for it.
	Dying Gaps           `json:"dying"`
	Each  []FailoverKill `json:"each"`

	Checks report.Checks `json:"-"`
}

// FailoverKill is one kill.
type FailoverKill struct {
	Node   string    `json:"node"`
	At     time.Time `json:"at"`
	Dying  float64   `json:"dying_ms"`
	Led    int       `json:"shards_led"`
	P50    float64   `json:"p50_ms"` // of the affected clients
	Max    float64   `json:"max_ms"`
	Slow   string    `json:"slowest_device"`
	SlowTo uint32    `json:"slowest_shard"`
	Others float64   `json:"others_p50_ms"` // the control: what the machine did to everybody
	// Hung is the device of the control that waited longest, for HungFor.
	Hung    string  `json:"others_slowest_device"`
	HungFor float64 `json:"others_max_ms"`
	// Sync and Late are what the machine did to a process beside the cluster: the
	// slowest sync of a page, and the longest time that a sleeper was woken too late.
	Sync float64 `json:"longest_sync_ms"`
	Late float64 `json:"longest_wake_up_ms"`
}

const (
	// ClusterNodes is the size of a cluster under test.
	ClusterNodes  = 3
	failoverPause = 20 * time.Millisecond // between two publishes of a client: the resolution of a gap
	// failoverWatch is how long a kill is watched, a multiple of the bound.
	failoverWatch = 4 * time.Second
	// Leaderships are settled when nobody has moved for settledFor; the balance
	// moves two every two seconds.
	settledFor = 2500 * time.Millisecond
	settleMax  = time.Minute
)

// watcher is one client with the shard it publishes to.
type watcher struct {
	*Survivor
	shard telemetry.ShardID
	home  string // address it begins at

	mu      sync.Mutex
	last    time.Time     // of the latest ack
	longest time.Duration // between two acks since the last reset
}

func (w *watcher) acked(time.Duration) {
	now := time.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.longest = max(w.longest, now.Sub(w.last))
	w.last = now
}

// reset begins a new observation: what was before does not count.
func (w *watcher) reset() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.longest, w.last = 0, time.Now()
}

// gap is the longest time without an ack since reset, the present one included.
func (w *watcher) gap() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return max(w.longest, time.Since(w.last))
}

// RunFailover kills leaders' nodes with SIGKILL, one after the other, in a
// cluster of three under a steady light load, and starts each again.
func RunFailover(ctx context.Context, cfg FailoverConfig) (out *Failover, err error) {
	c, stop, err := cfg.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, stop()) }()
	clients := Watchers(c, cfg.Shards)
	mach, err := watchMachine(cfg.Dir)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, mach.close()) }()
	running, cancel := context.WithCancel(ctx)
	var done sync.WaitGroup
	done.Go(func() { mach.run(running) })
	for _, w := range clients {
		done.Go(func() { w.Run(running, DrainMax) })
	}
	defer done.Wait()
	defer cancel()
	out = &Failover{Kills: cfg.Kills, Clients: len(clients)}
	out.LoadBefore = LoadAverage()
	var all samples
	var longest []time.Duration
	for k := range cfg.Kills {
		kill, s, err := killOne(ctx, c, clients, c.Nodes()[k%ClusterNodes], mach)
		if ctx.Err() != nil && k > 0 {
			out.Kills = k // interrupted: what is known is reported
			break
		}
		if err != nil {
			return nil, fmt.Errorf("kill %d: %w", k+1, err)
		}
		out.Each = append(out.Each, *kill)
		longest = append(longest, time.Duration(kill.Max*float64(time.Millisecond)))
		all.add(s)
		fmt.Fprintf(cfg.Progress, "kill %d of %d: %s led %d shards, acknowledgements resumed after %.0f ms (median), %.0f ms (max); process exited after %.0f ms, other clients waited %.0f ms (median), %.0f ms (max); disk page write %.0f ms, scheduling delay %.0f ms\n", k+1, cfg.Kills, kill.Node, kill.Led, kill.P50, kill.Max, kill.Dying, kill.Others, kill.HungFor, kill.Sync, kill.Late)
	}
	out.LoadAfter = LoadAverage()
	out.Affected = GapsOf(slices.Concat(all.led, all.connected))
	out.Led = GapsOf(all.led)
	out.Connected = GapsOf(all.connected)
	out.Others = GapsOf(all.others)
	out.Longest, out.Dying = GapsOf(longest), GapsOf(all.dying)
	// A run that was interrupted is judged as well, with the node that was down just then.
	last, end := context.WithTimeout(context.WithoutCancel(ctx), ClusterPatience)
	defer end()
	for _, n := range c.Nodes() {
		if ctx.Err() != nil && !n.Running() {
			err = errors.Join(err, n.Start())
		}
	}
	cancel()
	done.Wait()
	if err = errors.Join(err, c.WaitReady(last)); err != nil {
		return nil, err
	}
	out.Checks = JudgeHistories(last, c, HistoriesOf(clients))
	return out, nil
}

// HistoriesOf returns the history of each client.
func HistoriesOf(clients []*watcher) (out []History) {
	for _, w := range clients {
		out = append(out, w.History())
	}
	return out
}

// Watchers makes one client per shard; neighbours begin at different nodes.
func Watchers(c *devcluster.Cluster, shards uint32) []*watcher {
	return watchersOf(MQTTAddrs(c), shards)
}

func watchersOf(list []string, shards uint32) []*watcher {
	var out []*watcher
	for s := range shards {
		device := ""
		for n := 0; device == "" || telemetry.ShardOf(device, shards) != telemetry.ShardID(s); n++ {
			device = fmt.Sprintf("f%d-%d", s, n)
		}
		at := (int(s) + int(s)/len(list)) % len(list) // not in step with the preferred leaders
		w := &watcher{shard: telemetry.ShardID(s), home: list[at], last: time.Now()}
		w.Survivor = &Survivor{Addrs: slices.Concat(list[at:], list[:at]), Device: device, Window: 2, Pause: failoverPause, OnAck: w.acked}
		out = append(out, w)
	}
	return out
}

// samples are gaps by what the client had to do with the dead node.
type samples struct{ led, connected, others, dying []time.Duration }

func (s *samples) add(t *samples) {
	s.led = append(s.led, t.led...)
	s.connected = append(s.connected, t.connected...)
	s.others = append(s.others, t.others...)
	s.dying = append(s.dying, t.dying...)
}

func killOne(ctx context.Context, c *devcluster.Cluster, clients []*watcher, victim *devcluster.Node, mach *machine) (*FailoverKill, *samples, error) {
	leaders, err := AwaitSettled(ctx, c)
	if err != nil {
		return nil, nil, err
	}
	through := map[*watcher]bool{}
	for _, w := range clients {
		through[w] = w.Address() == victim.MQTT
		w.reset()
	}
	mach.reset()
	kill := &FailoverKill{Node: victim.ID, At: time.Now()}
	if err := victim.Kill(); err != nil {
		return nil, nil, err
	}
	died := time.Since(kill.At)
	kill.Dying = Milliseconds(died)
	if err := retry.Sleep(ctx, failoverWatch); err != nil {
		return nil, nil, err
	}
	slowest, latest := mach.longest()
	kill.Sync, kill.Late = Milliseconds(slowest), Milliseconds(latest)
	s := &samples{dying: []time.Duration{died}}
	var affected []time.Duration
	for _, w := range clients {
		gap, led := w.gap(), leaders[w.shard] == telemetry.NodeID(victim.ID)
		if led {
			kill.Led++
		}
		switch {
		case through[w]:
			s.connected = append(s.connected, gap)
		case led:
			s.led = append(s.led, gap)
		default:
			s.others = append(s.others, gap)
			if Milliseconds(gap) > kill.HungFor {
				kill.Hung, kill.HungFor = w.Device, Milliseconds(gap)
			}
			continue
		}
		if affected = append(affected, gap); Milliseconds(gap) > kill.Max {
			kill.Max = Milliseconds(gap)
			kill.Slow = w.Device
			kill.SlowTo = uint32(w.shard)
		}
	}
	kill.P50, kill.Others = GapsOf(affected).P50, GapsOf(slices.Clone(s.others)).P50
	if err := victim.Start(); err != nil {
		return nil, nil, err
	}
	if err := victim.WaitReady(ctx); err != nil {
		return nil, nil, err
	}
	return kill, s, goHome(ctx, clients)
}

// goHome brings every client back to the node that it began at, so that each
// kill meets as many of them. A cut sends a client to its next address.
func goHome(ctx context.Context, clients []*watcher) error {
	for end := time.Now().Add(settleMax); time.Now().Before(end); {
		away := 0
		for _, w := range clients {
			if at := w.Address(); at != w.home {
				away++
				if at != "" {
					w.Switch()
				}
			}
		}
		if away == 0 {
			return nil
		}
		if err := retry.Sleep(ctx, 200*time.Millisecond); err != nil { // several times what a client needs to connect
			return err
		}
	}
	return fmt.Errorf("clients did not return to their nodes within %v", settleMax)
}

// AwaitSettled waits until every shard has a leader, all nodes are alive and no
// leadership has moved for a while, and returns the leaders.
func AwaitSettled(ctx context.Context, c *devcluster.Cluster) (map[telemetry.ShardID]telemetry.NodeID, error) {
	var last map[telemetry.ShardID]telemetry.NodeID
	since := time.Now()
	for end := time.Now().Add(settleMax); time.Now().Before(end); {
		asked := time.Now()
		now, err := leadersOf(ctx, c)
		switch {
		case err != nil, time.Since(asked) > settledFor/2: // an answer that took long tells of a while ago
			last, since = nil, time.Now()
		case !maps.Equal(now, last):
			last, since = now, time.Now()
		case time.Since(since) >= settledFor:
			return now, nil
		}
		if err := retry.Sleep(ctx, 250*time.Millisecond); err != nil {
			return nil, err
		}
	}
	return nil, fmt.Errorf("leadership did not stabilise within %v", settleMax)
}

func leadersOf(ctx context.Context, c *devcluster.Cluster) (map[telemetry.ShardID]telemetry.NodeID, error) {
	cl, err := c.Nodes()[0].Client()
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	st, err := cl.Status(ctx)
	if err != nil {
		return nil, err
	}
	for _, n := range st.Nodes {
		if n.State != v1.NodeAlive {
			return nil, fmt.Errorf("node %s is %s", n.ID, n.State)
		}
	}
	out := map[telemetry.ShardID]telemetry.NodeID{}
	for _, s := range st.Shards {
		if s.Leader == "" {
			return nil, fmt.Errorf("shard %d has no leader", s.ID)
		}
		out[s.ID] = s.Leader
	}
	return out, nil
}

// Report is the result for people.
func (f *Failover) Report() *report.Report {
	r := &report.Report{Title: "Fail-over", Checks: f.Checks,
		Summary: fmt.Sprintf("Acknowledgement gaps and data loss when one of three nodes is killed without warning, %d times, while %d devices are publishing.", f.Kills, f.Clients)}
	r.Figure(FormatMillis(f.Affected.P50), "median wait of an affected device")
	r.Figure(FormatMillis(f.Affected.Max), "longest wait of an affected device")
	lines := []report.Series{{Name: "affected, longest"}, {Name: "affected, median"}, {Name: "others, median"}}
	for _, k := range f.Each {
		extend(lines, k.Max, k.P50, k.Others)
	}
	r.Add(&report.Lines{Title: "Acknowledgement gap per kill", X: "kill", Y: "ms", Series: lines})
	t := GapsTable(r, "Longest acknowledgement gap, ms", f.LoadBefore, f.LoadAfter)
	f.Affected.Row(t, "affected clients")
	f.Led.Row(t, "using its shards through another node")
	f.Connected.Row(t, "connected to the killed node")
	f.Longest.Row(t, "slowest client per kill")
	f.Others.Row(t, "others (control)")
	f.Dying.Row(t, "from signal to process exit")
	return r
}
