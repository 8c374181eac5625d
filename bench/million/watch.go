package million

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
)

// Second is one sample of a run. Rates and latency are those since the sample before.
type Second struct {
	At           float64 `json:"at_s"` // since the first message was due
	Phase        string  `json:"phase"`
	Offered      float64 `json:"offered_per_second"`
	Acknowledged float64 `json:"acknowledged_per_second"`
	Latency
	Lateness  float64 `json:"lateness_s"` // age of the oldest message that is due and not acknowledged
	Connected int     `json:"connected"`
	Backlog   int64   `json:"unflushed_messages"` // acknowledged, and not in the database or the files of every node that runs; -1: one does not answer
	Memory    int64   `json:"resident_bytes"`     // of all nodes
	Disk      int64   `json:"disk_bytes"`         // of all nodes
}

const (
	sampleEvery   = time.Second
	guardEvery    = 250 * time.Millisecond
	progressEvery = 5   // samples
	polls         = 200 // of a long steady phase: each costs the nodes 20 ms
	answerMax     = 5 * time.Second
	rowsMetric    = "sluice_parquet_rows"
)

// sample adds a Second to the series until ctx ends. It waits for no node.
func (r *run) sample(ctx context.Context) {
	tick := time.NewTicker(sampleEvery)
	defer tick.Stop()
	for n, before := 1, (counts{}); ; n++ {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		now := r.fleet.count()
		passed := (now.at - before.at).Seconds()
		if passed < sampleEvery.Seconds()/2 { // the tick before came late
			continue
		}
		s := Second{
			At: now.at.Seconds(), Offered: float64(now.due-before.due) / passed, Acknowledged: float64(now.acked-before.acked) / passed,
			Latency: r.fleet.latency.take(r.fleet.latency.second), Lateness: now.lateness.Seconds(), Connected: r.fleet.connected(),
			Backlog: r.backlog.Load(), Memory: r.memory.Load(), Disk: r.disk.Load(),
		}
		before = now
		r.mu.Lock()
		s.Phase = r.phase
		r.series = append(r.series, s)
		r.mu.Unlock()
		if n%progressEvery == 0 {
			r.progress(&s)
		}
	}
}

func (r *run) progress(s *Second) {
	backlog := "?"
	if s.Backlog >= 0 {
		backlog = fmt.Sprint(s.Backlog)
	}
	fmt.Fprintf(r.cfg.Progress, "%5.0f s  %-14s offered %6.0f/s, acknowledged %6.0f/s, p50 %5.0f ms, p99 %5.0f ms, %5.1f s late, unflushed %7s, memory %s, disk %s\n",
		s.At, s.Phase, s.Offered, s.Acknowledged, s.P50, s.P99, s.Lateness, backlog, size(s.Memory), size(s.Disk))
}

// since returns the samples from a moment of the run on.
func (r *run) since(at time.Duration) []Second {
	r.mu.Lock()
	defer r.mu.Unlock()
	from, _ := slices.BinarySearchFunc(r.series, at.Seconds(), func(s Second, at float64) int {
		if s.At < at {
			return -1
		}
		return 1
	})
	return r.series[from:len(r.series):len(r.series)] // a sample never changes
}

// poll keeps what is slow to ask for up to date, until ctx ends.
func (r *run) poll(ctx context.Context) {
	for pause := sampleEvery; sleep(ctx, pause) == nil; {
		began := r.fleet.count().at
		backlog := r.unflushed(ctx)
		r.mu.Lock()
		if pause = sampleEvery; r.phase == phaseSteady {
			pause = min(max(pause, r.cfg.Duration/polls), answerMax)
		}
		if began >= r.doubted {
			r.backlog.Store(backlog)
		}
		r.mu.Unlock()
		var disk int64
		for _, n := range r.cluster.Nodes() {
			disk += diskUsage(n.Data)
		}
		r.disk.Store(disk)
	}
}

// unflushed measures Second.Backlog.
func (r *run) unflushed(ctx context.Context) int64 {
	if r.db != nil {
		ctx, cancel := context.WithTimeout(ctx, answerMax)
		defer cancel()
		if ledger, err := r.clients[0].Ledger(ctx); err == nil {
			return int64(ledger.Totals.Pending)
		}
	} else if rows, _ := r.stored(ctx); len(rows) > 0 && len(rows) >= r.running() { // the one that is silent is the one that lags
		return max(0, r.fleet.count().acked-slices.Min(rows)/int64(len(sensors)))
	}
	return -1
}

// doubt makes the backlog unknown until a poll has begun from now on.
func (r *run) doubt() {
	now := r.fleet.count().at
	r.mu.Lock()
	defer r.mu.Unlock()
	r.doubted = now
	r.backlog.Store(-1)
}

// running counts the nodes that do.
func (r *run) running() (n int) {
	for _, node := range r.cluster.Nodes() {
		if node.Running() {
			n++
		}
	}
	return n
}

// stored is how many rows are in the files of each node that answers.
func (r *run) stored(ctx context.Context) (rows []int64, failed error) {
	ctx, cancel := context.WithTimeout(ctx, answerMax)
	defer cancel()
	for _, c := range r.clients {
		metrics, err := devcluster.Metrics(ctx, c)
		if n, ok := metrics[rowsMetric]; ok {
			rows = append(rows, int64(n))
		} else {
			failed = cmp.Or(err, errors.New("a node has no metric "+rowsMetric))
		}
	}
	return rows, failed
}

// guard measures the nodes' memory until ctx ends. It returns an error when the machine is about to run out of memory
// or disk, or a node has ended by itself.
func (r *run) guard(ctx context.Context) error {
	for {
		var memory int64
		_ = r.each(r.cluster.Nodes(), func(n *devcluster.Node) error {
			bytes, _ := n.Memory() // one that is down holds none
			memory += bytes
			return nil
		})
		r.memory.Store(memory)
		r.peak.Store(max(r.peak.Load(), memory))
		have, err := r.available()
		if err == nil {
			err = have.exhausted()
		}
		if err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case n := <-r.cluster.Exited():
			return fmt.Errorf("node %s exited unexpectedly: use --data to keep its log", n.ID)
		case <-time.After(guardEvery):
		}
	}
}
