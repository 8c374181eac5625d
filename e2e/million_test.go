package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/bench/million"
	"github.com/sluice-iot/sluice/bench/report"
)

// A small fleet goes through every phase of the large one, and what it was told is what the cluster has.
func TestBenchMillionAccountsForEveryMessageThroughItsFaults(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	page := filepath.Join(t.TempDir(), "million.html")
	cmd := exec.CommandContext(ctx, binary, "bench", "million", "--json", "--html", page, "--seed", "5", "--shards", "3", "--devices", "300", "--direct", "5",
		"--gateway-devices", "110", "--batch", "50", "--interval", "1s", "--duration", "3s", "--reference", "1s", "--reference-devices", "100", "--sample", "30")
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
	if len(res.Verdict.Checks) != 6 || res.Verdict.Passed != (exit == nil) || res.Run.Seed != 5 {
		t.Errorf("verdict %+v with seed %d, exit: %v", res.Verdict, res.Run.Seed, exit)
	}
	if a := res.Audit; a.Devices != 30 || a.Rows < 30*4*4 || a.Ledger.Applied != uint64(a.Acknowledged) || res.CostRatio <= 0 || res.MemoryPeak == 0 {
		t.Errorf("audit %+v, ratio %v, memory %d", a, res.CostRatio, res.MemoryPeak)
	}
	if len(res.Recoveries) != 4 {
		t.Fatalf("recoveries: %+v", res.Recoveries)
	}
	for i, dropped := range []int64{1, 0, 0, 1} { // on a busy machine some may be between two nodes
		if r := res.Recoveries[i]; r.Disconnects < dropped || r.CaughtUp < 0 || r.Stored < 0 {
			t.Errorf("%+v, want %d disconnects or more, and that it catches up", r, dropped)
		}
	}
	if html, err := os.ReadFile(page); err != nil || !bytes.Contains(html, []byte("<svg")) {
		t.Errorf("the report has no plot: %v", err)
	}
}
