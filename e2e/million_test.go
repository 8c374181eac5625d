package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/bench/million"
	"github.com/sluice-iot/sluice/bench/report"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
)

// smallMillion runs the benchmark with a small fleet, and requires all checks to pass that do not depend on speed.
func smallMillion(t *testing.T, checks int, args ...string) *million.Result {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	page := filepath.Join(t.TempDir(), "million.html")
	cmd := exec.CommandContext(ctx, binary, "bench", "million", "--json", "--html", page, "--seed", "5", "--shards", "3", "--devices", "300", "--direct", "5",
		"--gateway-devices", "110", "--batch", "50", "--interval", "1s", "--duration", "3s", "--reference", "1s", "--reference-devices", "100", "--sample", "30")
	cmd.Args = append(cmd.Args, args...)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) } // so that it ends its nodes
	var progress bytes.Buffer
	cmd.Stderr = &progress
	out, exit := cmd.Output()
	var res struct {
		million.Result
		Run     struct{ Seed uint64 }
		Verdict struct {
			Passed bool
			Checks report.Checks
		}
	}
	if err := json.Unmarshal(out, &res); err != nil || res.Audit == nil {
		t.Fatalf("%v, %v: %s\n%s", exit, err, out, &progress)
	}
	for _, c := range res.Verdict.Checks {
		if byTheClock := c.Name == "Device queues do not grow" || c.Name == "The unflushed backlog does not grow"; !c.Passed && !byTheClock {
			t.Errorf("%s: %s\n%s", c.Name, c.Detail, &progress)
		}
	}
	if len(res.Verdict.Checks) != checks || res.Verdict.Passed != (exit == nil) || res.Run.Seed != 5 {
		t.Errorf("verdict %+v with seed %d, exit: %v", res.Verdict, res.Run.Seed, exit)
	}
	if a := res.Audit; a.Devices != 30 || a.Rows < 30*4*4 || a.Ledger.Applied != uint64(a.Acknowledged) || res.MemoryPeak == 0 {
		t.Errorf("audit %+v, memory %d", a, res.MemoryPeak)
	}
	if html, err := os.ReadFile(page); err != nil || !bytes.Contains(html, []byte("<svg")) {
		t.Errorf("the report has no plot: %v", err)
	}
	return &res.Result
}

// A small fleet goes through every phase of the large one, and what it was told is what the cluster has.
func TestBenchMillionAccountsForEveryMessageThroughItsFaults(t *testing.T) {
	t.Parallel()
	res := smallMillion(t, 6)
	if len(res.Recoveries) != 4 || res.CostRatio <= 0 {
		t.Fatalf("recoveries %+v, ratio %v", res.Recoveries, res.CostRatio)
	}
	for i, dropped := range []int64{1, 0, 0, 1} { // on a busy machine some may be between two nodes
		if r := res.Recoveries[i]; r.Disconnects < dropped || r.CaughtUp < 0 || r.Stored < 0 {
			t.Errorf("%+v, want %d disconnects or more, and that it catches up", r, dropped)
		}
	}
}

func TestBenchMillionAuditsADatabaseThatCrashes(t *testing.T) {
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{FromTemplate: true})
	url, trigger := server.Database(t), filepath.Join(t.TempDir(), "restart")
	var restarter sync.WaitGroup
	t.Cleanup(restarter.Wait)
	restarter.Go(func() {
		for retry.Sleep(t.Context(), 50*time.Millisecond) == nil {
			if os.Remove(trigger) != nil {
				continue
			}
			if err := errors.Join(server.Kill(), server.Restart()); err != nil {
				t.Error(err)
			}
		}
	})
	res := smallMillion(t, 7, "--database", url, "--database-restart", "touch '"+trigger+"'", "--faults", "database")
	if len(res.Recoveries) != 1 || res.Recoveries[0].Fault != "database" {
		t.Errorf("recoveries: %+v", res.Recoveries)
	}
	if rows := res.Audit.Tables; rows.Devices != 300 || rows.Readings != 4*res.Audit.Acknowledged {
		t.Errorf("%+v, want 300 devices and the readings of %d messages", rows, res.Audit.Acknowledged)
	}
	if b := res.BareCopy; b == nil || b.Rows == 0 || b.ServerCPU <= 0 {
		t.Errorf("bare COPY: %+v", b)
	}
}
