package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

const startTimeout = 5 * time.Minute

// systems are the servers under test, with the data set loaded.
type systems struct {
	opt         *options
	dir         string
	cluster     *devcluster.Cluster
	node        *devcluster.Node
	victoria    *exec.Cmd
	victoriaURL string
}

// start returns when the data set is loaded and the servers are idle. The caller must call stop even after an error.
func start(ctx context.Context, opt *options, d *dataSet, nodes int, rivals bool) (*systems, error) {
	s := &systems{opt: opt, dir: filepath.Join(opt.dir, fmt.Sprintf("%s-n%d", d.name(), nodes))}
	if err := s.startSluice(ctx, nodes); err != nil {
		return s, err
	}
	if err := s.once("sluice", func() error { return s.loadSluice(ctx, d) }); err != nil {
		return s, err
	}
	if rivals {
		if err := s.startVictoria(ctx); err != nil {
			return s, err
		}
		if err := s.once("rivals", func() error { return s.loadRivals(ctx, d) }); err != nil {
			return s, err
		}
	}
	var idle errgroup.Group
	for _, n := range s.cluster.Nodes() {
		idle.Go(func() error { return waitIdle(ctx, n.PID) })
	}
	if rivals {
		idle.Go(func() error { return waitIdle(ctx, s.victoria.Process.Pid) })
	}
	return s, idle.Wait()
}

// startSluice also chooses the address of VictoriaMetrics.
func (s *systems) startSluice(ctx context.Context, nodes int) (err error) {
	port := s.opt.port
	if port == 0 {
		if port, err = devcluster.FreePorts(2*nodes + 1); err != nil {
			return err
		}
	}
	s.victoriaURL = fmt.Sprintf("http://127.0.0.1:%d", port+2*nodes)
	s.cluster, err = devcluster.Start(ctx, slog.New(slog.DiscardHandler), devcluster.Options{
		Binary: s.opt.sluice, Dir: filepath.Join(s.dir, "sluice"), Nodes: nodes, Zones: []string{"a", "b", "c"}[:min(nodes, 3)],
		MQTTPort: port, HTTPPort: port + nodes, Shards: uint32(3 * nodes), Debug: true,
	})
	if err != nil {
		return err
	}
	s.node = s.cluster.Nodes()[0]
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	return s.cluster.WaitReady(ctx)
}

func (s *systems) startVictoria(ctx context.Context) error {
	cmd := exec.Command(s.opt.victoria, "-storageDataPath", filepath.Join(s.dir, "victoria"),
		"-httpListenAddr", strings.TrimPrefix(s.victoriaURL, "http://"), "-retentionPeriod", "100y", "-loggerLevel", "ERROR",
		"-search.disableCache", "-search.maxUniqueTimeseries", "10000000", "-search.maxQueryDuration", "10m")
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start VictoriaMetrics (apt-get install victoria-metrics): %w", err)
	}
	s.victoria = cmd
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		_, _, err := request(ctx, http.MethodGet, s.victoriaURL+"/health", nil)
		if err == nil {
			return nil
		}
		if !retry.Wait(ctx, 100*time.Millisecond) {
			return fmt.Errorf("wait for VictoriaMetrics: %w", err)
		}
	}
}

// waitIdle waits for log replay and compaction, which would count as query time.
func waitIdle(ctx context.Context, pid int) error { return waitBelow(ctx, pid, 2) }

// waitBelow waits until a process uses at most so many percent of a core.
func waitBelow(ctx context.Context, pid, percent int) error {
	const period = 6 * time.Second // longer than the pause between compactions
	for began := time.Now(); time.Since(began) < startTimeout; {
		cpu, err := cpuDuring(pid, func() error { return retry.Sleep(ctx, period) })
		if err != nil || cpu <= period*time.Duration(percent)/100 {
			return err
		}
	}
	fmt.Fprintf(os.Stderr, "process %d is still busy; its background work counts as query time\n", pid)
	return nil
}

func (s *systems) stop() (err error) {
	if s.victoria != nil {
		err = errors.Join(s.victoria.Process.Signal(syscall.SIGTERM), s.victoria.Wait())
	}
	if s.cluster != nil {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		err = errors.Join(err, s.cluster.Stop(ctx))
	}
	return err
}

func (s *systems) duckFile() string { return filepath.Join(s.dir, "readings.duckdb") }

// profile repeats an operation while the node records a CPU profile, if one was requested.
func (s *systems) profile(ctx context.Context, operation func() error) error {
	if s.opt.profile == "" {
		return nil
	}
	done := make(chan error, 1)
	go func() {
		body, _, err := request(ctx, http.MethodGet, "http://"+s.node.Debug+"/debug/pprof/profile?seconds=15", nil)
		done <- errors.Join(err, os.WriteFile(s.opt.profile, body, 0o600))
	}()
	for len(done) == 0 {
		if err := operation(); err != nil {
			return errors.Join(err, <-done)
		}
	}
	return <-done
}

// sluiceHTTP gets a path and all following pages.
func sluiceHTTP(path string) func(context.Context, *systems) ([][]byte, time.Duration, error) {
	return func(ctx context.Context, s *systems) ([][]byte, time.Duration, error) {
		return getPages(ctx, s.node.PID, s.node.URL(), path)
	}
}

func victoriaHTTP(path string) func(context.Context, *systems) ([][]byte, time.Duration, error) {
	return func(ctx context.Context, s *systems) ([][]byte, time.Duration, error) {
		return getPages(ctx, s.victoria.Process.Pid, s.victoriaURL, path+"&nocache=1")
	}
}

// sluiceCommand runs the command line against the node.
func sluiceCommand(args ...string) func(context.Context, *systems) ([][]byte, time.Duration, error) {
	return func(ctx context.Context, s *systems) ([][]byte, time.Duration, error) {
		var out []byte
		var own time.Duration
		server, err := cpuDuring(s.node.PID, func() (err error) {
			cmd := exec.CommandContext(ctx, s.opt.sluice, args...)
			cmd.Env = append(os.Environ(), "SLUICE_API="+s.node.URL())
			out, own, err = output(cmd)
			return err
		})
		return [][]byte{out}, server + own, err
	}
}

// duckDB writes the result of a query on the table readings(time, device_id, sensor, value, site) as CSV or Parquet.
func duckDB(format, sql string) func(context.Context, *systems) ([][]byte, time.Duration, error) {
	return func(ctx context.Context, s *systems) ([][]byte, time.Duration, error) {
		run := func(sql string) ([]byte, time.Duration, error) {
			return output(exec.CommandContext(ctx, s.opt.duckdb, "-readonly", s.duckFile(), "-c", "copy ("+sql+") to '/dev/stdout' (format "+format+")"))
		}
		_, startup, err := run("select 1")
		if err != nil {
			return nil, 0, err
		}
		out, cpu, err := run(sql)
		return [][]byte{out}, cpu - startup, err
	}
}

func getPages(ctx context.Context, pid int, base, path string) (pages [][]byte, cpu time.Duration, err error) {
	cpu, err = cpuDuring(pid, func() error {
		for path != "" {
			body, header, err := request(ctx, http.MethodGet, base+path, nil)
			if err != nil {
				return err
			}
			pages = append(pages, body)
			path, _, _ = strings.Cut(strings.TrimPrefix(header.Get("Link"), "<"), ">")
		}
		return nil
	})
	return pages, cpu, err
}

func request(ctx context.Context, method, url string, body io.Reader) ([]byte, http.Header, error) {
	req, err := http.NewRequestWithContext(ctx, method, url, body)
	if err != nil {
		return nil, nil, err
	}
	req.Header.Set("Accept-Encoding", "identity")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, nil, err
	}
	defer resp.Body.Close()
	out, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode >= http.StatusMultipleChoices {
		err = fmt.Errorf("%s %s: %s: %s", method, url, resp.Status, out)
	}
	return out, resp.Header, err
}

// output runs a command and returns its standard output and CPU time.
func output(cmd *exec.Cmd) ([]byte, time.Duration, error) {
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, 0, fmt.Errorf("run %s: %w: %s", cmd.Path, err, &stderr)
	}
	return out, cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), nil
}

func cpuDuring(pid int, work func() error) (time.Duration, error) {
	before, err := bench.CPUOf(pid)
	if err != nil {
		return 0, err
	}
	if err := work(); err != nil {
		return 0, err
	}
	after, err := bench.CPUOf(pid)
	return after - before, err
}
