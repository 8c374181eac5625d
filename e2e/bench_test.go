package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/bench/compare"
	"github.com/sluice-iot/sluice/bench/scenarios"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
)

// The benchmark of an outage counts every row once, and what it reports adds up.
func TestBenchOutageFindsEveryRowOnce(t *testing.T) {
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{FromTemplate: true})
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	o, err := scenarios.RunOutage(ctx, scenarios.OutageConfig{
		Database: server.Database(t),
		For:      4 * time.Second,
		Steady:   2 * time.Second,
		Rate:     200,
		Setup:    bench.Setup{Binary: binary, Shards: 6, Dir: t.TempDir(), Seed: 1, Progress: t.Output()},
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := o.Report().Checks.Err(); err != nil {
		t.Error(err)
	}
	if o.Acked == 0 || o.Refused != 0 || o.Missing != 0 || o.Twice != 0 || o.Rows != 4*int64(o.Acked) || len(o.Phases) != 4 {
		t.Errorf("%+v", o)
	}
	if away := o.Phases[1]; o.Backlog.Messages < 100 || o.Backlog.Bytes == 0 || away.CopyRows != 0 || len(away.Memory) != 3 || away.Memory[0].Most == 0 {
		t.Errorf("of the outage: %+v, %+v", o.Backlog, away)
	}
}

// A comparison reads back what a cluster has acknowledged, and says so in JSON and on a page.
func TestBenchCompareReadsEveryMessageBack(t *testing.T) {
	t.Parallel()
	page := filepath.Join(t.TempDir(), "compare.html")
	out, err := testcluster.Command(t, "bench", "compare", "--json", "--html", page, "--seed", "7", "--systems", "sluice", "--loads", "500", "--duration", "1s", "--rounds", "1", "--shards", "3").Output()
	var res struct {
		compare.Result
		Run     struct{ Seed int }
		Verdict struct{ Passed bool }
	}
	if err = errors.Join(err, json.Unmarshal(out, &res)); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if m := res.Systems[0].Loads["500"]; !res.Verdict.Passed || res.Run.Seed != 7 || m.CPU <= 0 || m.Memory <= 0 {
		t.Errorf("%s", out)
	}
	// A second of warm-up and one that is measured, four readings a message.
	if html, err := os.ReadFile(page); err != nil || !strings.Contains(string(html), "4,000 readings") {
		t.Errorf("got %v, want 4,000 readings in\n%s", err, html)
	}
}
