package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/google/pprof/profile"
	"golang.org/x/sys/unix"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
)

// Observation is what the nodes have spent and written so far, all together.
type Observation struct {
	CPU                          time.Duration
	LogBytes, BlockBytes, Blocks float64
	SnapshotBytes, snapshots     float64
}

// Observe samples the resource use and the metrics of all nodes.
func Observe(ctx context.Context, c *devcluster.Cluster) (o Observation, err error) {
	for _, n := range c.Nodes() {
		cpu, err := CPUOf(n.PID)
		if err != nil {
			return o, err
		}
		o.CPU += cpu
		v, err := Scrape(ctx, n, "sluice_wal_written_bytes_total", "sluice_ingest_block_bytes_total", "sluice_ingest_blocks_total", "sluice_shard_snapshot_written_bytes_total", "sluice_shard_snapshots_total")
		if err != nil {
			return o, err
		}
		o.LogBytes += v[0]
		o.BlockBytes += v[1]
		o.Blocks += v[2]
		o.SnapshotBytes, o.snapshots = o.SnapshotBytes+v[3], o.snapshots+v[4]
	}
	return o, nil
}

// Scrape reads metrics of a node that have no labels.
func Scrape(ctx context.Context, n *devcluster.Node, names ...string) ([]float64, error) {
	cl, err := n.Client()
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	m, err := devcluster.Metrics(ctx, cl)
	if err != nil {
		return nil, fmt.Errorf("read metrics of %s: %w", n.ID, err)
	}
	out := make([]float64, len(names))
	for i, name := range names {
		v, ok := m[name]
		if !ok {
			return nil, fmt.Errorf("%s has no metric %s", n.ID, name)
		}
		out[i] = v
	}
	return out, nil
}

// clockTick is the kernel's unit of CPU time for user space (USER_HZ).
const clockTick = 10 * time.Millisecond

// CPUOf is what a process has spent so far, by its CPU clock (clock_getcpuclockid(3), as Linux numbers it): the ticks of
// proc(5) are too coarse for a server that is idle.
func CPUOf(pid int) (time.Duration, error) {
	var ts unix.Timespec
	if err := unix.ClockGettime(int32(^pid<<3|2), &ts); err != nil {
		return 0, fmt.Errorf("read CPU time of process %d: %w", pid, err)
	}
	return time.Duration(ts.Nano()), nil
}

// CPUParts reads user and system time of a process (proc(5), fields 14 and 15).
func CPUParts(pid int) (user, system time.Duration, err error) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, 0, fmt.Errorf("read CPU time: %w", err)
	}
	fields := strings.Fields(string(b[bytes.LastIndexByte(b, ')')+1:]))
	var ticks [2]time.Duration
	for i := range ticks {
		n, err := strconv.Atoi(fields[11+i])
		if err != nil {
			return 0, 0, fmt.Errorf("read CPU time: %w", err)
		}
		ticks[i] = time.Duration(n) * clockTick
	}
	return ticks[0], ticks[1], nil
}

// diskBytesWritten returns the total of the block device that holds a path, or 0 if it has none. A process's own counter
// would overstate small writes, because it counts whole folios of the page cache.
func diskBytesWritten(path string) float64 {
	const sectorsField, sectorBytes = 6, 512
	var st unix.Stat_t
	if unix.Stat(path, &st) != nil {
		return 0
	}
	dev := uint64(st.Dev) //nolint:unconvert // the type differs between platforms
	stat, _ := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(dev), unix.Minor(dev)))
	fields := strings.Fields(string(stat))
	if len(fields) <= sectorsField {
		return 0
	}
	sectors, _ := strconv.ParseFloat(fields[sectorsField], 64)
	return sectors * sectorBytes
}

// Profiled is where the CPU time of all nodes went, as shares of the whole.
type Profiled struct {
	Stages map[string]float64
	Err    error
}

// ProfileAll takes a CPU profile of all nodes in the background.
func ProfileAll(ctx context.Context, c *devcluster.Cluster, d time.Duration) chan Profiled {
	out := make(chan Profiled, 1)
	go func() {
		var mu sync.Mutex
		var wg sync.WaitGroup
		p := Profiled{Stages: map[string]float64{}}
		for _, n := range c.Nodes() {
			wg.Go(func() {
				prof, err := fetchProfile(ctx, n.Debug, d)
				mu.Lock()
				defer mu.Unlock()
				if err != nil {
					p.Err = fmt.Errorf("profile %s: %w", n.ID, err)
					return
				}
				addStages(p.Stages, prof)
			})
		}
		wg.Wait()
		total := 0.0
		for _, v := range p.Stages {
			total += v
		}
		for s := range p.Stages {
			p.Stages[s] /= max(total, 1)
		}
		out <- p
	}()
	return out
}

// SaveProfile writes a CPU profile of a node's next seconds to a file.
func SaveProfile(ctx context.Context, n *devcluster.Node, d time.Duration, path string) error {
	prof, err := fetchProfile(ctx, n.Debug, d)
	if err != nil {
		return fmt.Errorf("profile %s: %w", n.ID, err)
	}
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	return errors.Join(prof.Write(f), f.Close())
}

func fetchProfile(ctx context.Context, addr string, d time.Duration) (*profile.Profile, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprintf("http://%s/debug/pprof/profile?seconds=%d", addr, max(1, int(d.Seconds()))), nil)
	if err != nil {
		return nil, err
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer func() { _ = res.Body.Close() }() // read whole by Parse
	return profile.Parse(res.Body)
}

const stageFlush = "flush (decode, sort, segments)"

// StageOrder lists the stages of a message.
var StageOrder = []string{
	"broker (sockets, MQTT)", "parse", "gather and encode block", "transport", "raft", "log (write, fsync)",
	"apply (dedup, state)", "detectors", stageFlush, "runtime (GC, scheduler)", "other",
}

// flushing are the packages whose callees count as flush too, because it uses the rest.
var flushing = []string{"sluice/shard/flush.", "sluice/store/"}

// stageOf maps a part of a function's name to its stage; the first one that
// matches a frame decides, and helpers count for whoever calls them.
var stageOf = []struct{ part, stage string }{
	{"sluice/anomaly.", "detectors"},
	{"sluice/telemetry/block.(*Builder)", "gather and encode block"},
	{"sluice/telemetry/block.(*Block)", "apply (dedup, state)"},
	{"sluice/telemetry.", "parse"},
	{"sluice/broker/ingest.", "gather and encode block"},
	{"sluice/wal.", "log (write, fsync)"},
	{"sluice/internal/lib/vfs.", "log (write, fsync)"},
	{"sluice/cluster/mux.", "transport"},
	{"sluice/shard/machine.", "apply (dedup, state)"},
	{"sluice/shard/device/", "apply (dedup, state)"},
	{"sluice/shard/route.", "transport"},
	{"sluice/broker.", "broker (sockets, MQTT)"},
	{"mochi-mqtt", "broker (sockets, MQTT)"},
	{"hashicorp/raft.", "raft"},
	{"sluice/shard.", "raft"},
}

// addStages adds a profile's CPU time to the stages.
func addStages(stages map[string]float64, p *profile.Profile) {
	for _, s := range p.Sample {
		stages[stageOfSample(s)] += float64(s.Value[len(s.Value)-1])
	}
}

func stageOfSample(s *profile.Sample) string {
	stage, ours := "", false
	for _, loc := range s.Location {
		for _, line := range loc.Line {
			name := line.Function.Name
			ours = ours || strings.Contains(name, "sluice/")
			if slices.ContainsFunc(flushing, func(part string) bool { return strings.Contains(name, part) }) {
				return stageFlush
			}
			for i := 0; stage == "" && i < len(stageOf); i++ {
				if strings.Contains(name, stageOf[i].part) {
					stage = stageOf[i].stage
				}
			}
		}
	}
	if stage == "" && ours {
		return "other"
	}
	if stage == "" {
		return "runtime (GC, scheduler)"
	}
	return stage
}
