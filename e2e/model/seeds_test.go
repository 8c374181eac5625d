package model

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/testing/natstest"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/s3test"
	"github.com/sluice-iot/sluice/internal/testing/testbin"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// interrupted ends the runs at Ctrl-C, which does not reach the nodes and the database.
var interrupted context.Context

func TestMain(m *testing.M) {
	var stop context.CancelFunc
	interrupted, stop = signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := testbin.Run(m.Run)
	stop()
	os.Exit(code)
}

// previousRelease returns MODEL_PREVIOUS, or builds the previous release from the history.
var previousRelease = sync.OnceValues(func() (string, error) {
	if path := os.Getenv("MODEL_PREVIOUS"); path != "" {
		return path, nil
	}
	out, err := exec.Command("../../bench/release.sh", "--quick").Output()
	return strings.TrimSpace(string(out)), err
})

func configure(t *testing.T, plan Plan) Config {
	t.Helper()
	testenv.Long(t)
	if interrupted.Err() != nil {
		t.Fatal("interrupted")
	}
	cfg := Config{Logger: slog.New(slog.NewTextHandler(t.Output(), nil)), Timescale: os.Getenv("MODEL_TIMESCALE")}
	var err error
	if _, err := pgtest.Find(); err != nil {
		testenv.Missing(t, "%v", err)
	}
	if plan.Tier {
		cfg.Bucket = s3test.Start(t).URL + "/" + s3test.Bucket
	}
	if plan.Table {
		cfg.Table = pgtest.Start(t, pgtest.Options{}).Database(t)
	}
	if plan.Connectors {
		cfg.NATS = natstest.Start(t, "").Addr
	}
	if cfg.Binary = os.Getenv("MODEL_BINARY"); cfg.Binary == "" {
		cfg.Binary = testbin.Sluice(t)
		if !plan.Previous { // blocks are merged, and restarts begin from snapshots, which must not prevent a refill
			cfg.Environ = []string{"SLUICE_WAL_SNAPSHOT_KIB=16", "SLUICE_WAL_REPLAY_TIME=10ms", "SLUICE_WAL_LATENCY_BUDGET=50ms"}
		}
	}
	if plan.Previous {
		var exit *exec.ExitError
		if cfg.Previous, err = previousRelease(); errors.As(err, &exit) && exit.ExitCode() == 3 {
			testenv.Missing(t, "%s", exit.Stderr)
		} else if err != nil {
			t.Fatalf("build the previous release: %v", err)
		}
	}
	if cfg.Timeout, err = time.ParseDuration(cmp.Or(os.Getenv("MODEL_TIMEOUT"), "0")); err != nil {
		t.Fatalf("MODEL_TIMEOUT: %v", err)
	}
	return cfg
}

// runPlan runs a plan and keeps its directory if it fails.
func runPlan(t *testing.T, cfg Config, plan Plan) Result {
	t.Helper()
	var err error
	if cfg.Dir, err = os.MkdirTemp("", "sluice-model-"); err != nil {
		t.Fatal(err)
	}
	res, err := Run(interrupted, cfg, plan)
	if err != nil {
		t.Errorf("seed %d: %v\nrepeat: make model PLAN='%v'\nlogs and data: %s", plan.Seed, err, res.Plan, cfg.Dir)
		if os.Getenv("MODEL_REDUCE") != "" {
			cfg.Logger = nil
			t.Logf("reduced: make model PLAN='%v'", reduce(res.Plan, func(p Plan) bool {
				cfg.Dir = t.TempDir()
				_, err := Run(interrupted, cfg, p)
				return err != nil && !errors.Is(err, ErrImpossible) && interrupted.Err() == nil
			}))
		}
		t.FailNow()
	}
	t.Logf("%v\npresent %v, permitted losses %v", res.Plan, res.Present, res.Lost)
	if err := os.RemoveAll(cfg.Dir); err != nil {
		t.Error(err)
	}
	return res
}

// reduce removes steps from a failing plan, one at a time from the last, as long as it still fails.
func reduce(plan Plan, fails func(Plan) bool) Plan {
	for i := len(plan.Steps) - 1; i >= 0; i-- {
		shorter := plan
		shorter.Steps = slices.Delete(slices.Clone(plan.Steps), i, i+1)
		if fails(shorter) {
			plan = shorter
		}
	}
	return plan
}

func number(t *testing.T, variable string, fallback uint64) uint64 {
	t.Helper()
	n, err := strconv.ParseUint(cmp.Or(os.Getenv(variable), fmt.Sprint(fallback)), 10, 63)
	if err != nil {
		t.Fatalf("%s: %v", variable, err)
	}
	return n
}

// TestSeeds runs the plans in MODEL_PLAN, which semicolons separate, or MODEL_SEEDS seeds from MODEL_SEED on, or a few seeds.
func TestSeeds(t *testing.T) {
	var plans []Plan
	switch {
	case os.Getenv("MODEL_PLAN") != "":
		for text := range strings.SplitSeq(os.Getenv("MODEL_PLAN"), ";") {
			plan, err := ParsePlan(text)
			if err != nil {
				t.Fatal(err)
			}
			plans = append(plans, plan)
		}
	case os.Getenv("MODEL_SEED")+os.Getenv("MODEL_SEEDS") != "":
		for i := range number(t, "MODEL_SEEDS", 1) {
			plans = append(plans, Draw(number(t, "MODEL_SEED", 1)+i))
		}
	default:
		plans = []Plan{Draw(4), Draw(6), Draw(10)} // the embedded store, an upgrade, a database
	}
	for _, plan := range plans {
		t.Run(fmt.Sprint(plan.Seed), func(t *testing.T) {
			t.Parallel()
			runPlan(t, configure(t, plan), plan)
		})
	}
}

// TestKnownFaults runs sequences that have lost, doubled or resurrected data in a release.
func TestKnownFaults(t *testing.T) {
	for name, text := range map[string]string{
		"restore across a merge":             "postgres shards=4 series resize:2 db-copy lose-region",
		"rollback behind a database":         "postgres snapshot rollback-all check resend",
		"deletion after a restore":           "postgres backup restore delete:6 resend check replay-letters",
		"restore onto an old database":       "postgres previous check db-copy upgrade finish-upgrade series lose-region",
		"deletion during an outage":          "postgres snapshot check db-stop rollback-all delete:6 check resend",
		"resend after a recovery":            "postgres nodes=3 recover resend",
		"move of a restored shard":           "parquet seed=256 shards=2 resize:3 series check restore add-node remove-node:1",
		"batch window":                       "postgres window connectors shards=2 db-copy backup delete:6 db-failover resize:3 restore resend",
		"wide table":                         "parquet table nodes=3 shards=2 backup resize:3 correct:1 delete:6 restore resend",
		"fail-over across a split":           "postgres shards=2 db-copy resize:4 db-failover",
		"rules and a source after a restore": "postgres connectors shards=2 expire backup expire restore check expire",
		"slips of an operator":               "postgres nodes=3 shards=2 expire slip:0 slip:1 check backup restore check",
		"move to a database":                 "parquet nodes=3 shards=2 expire resize:3 correct:1 backup migrate:1 check resend backup restore",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			plan, err := ParsePlan(text)
			if err != nil {
				t.Fatal(err)
			}
			runPlan(t, configure(t, plan), plan)
		})
	}
}

func TestWritersThatMeetAtAChunkHideNoRows(t *testing.T) {
	if os.Getenv("MODEL_TIMESCALE") == "" {
		t.Skip("MODEL_TIMESCALE is not set")
	}
	plan, err := ParsePlan("postgres window nodes=3 shards=4 check db-chunk kill:1 check")
	if err != nil {
		t.Fatal(err)
	}
	runPlan(t, configure(t, plan), plan)
}

func TestCorrectionsSurviveOperations(t *testing.T) {
	for _, store := range []string{"parquet", "postgres"} {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			plan, err := ParsePlan(store + " shards=2 check correct:1 resize:3 correct:2 backup restore correct:3 kill check delete:1 resend")
			if err != nil {
				t.Fatal(err)
			}
			runPlan(t, configure(t, plan), plan)
		})
	}
}

// TestResentBacklogOfASiteIsStoredOnce exceeds the deduplication window, so that the stores have to find the repeats.
func TestResentBacklogOfASiteIsStoredOnce(t *testing.T) {
	for _, store := range []string{"parquet", "postgres"} {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			plan, err := ParsePlan(store + " shards=2 backlog:1 resize:1 site-resend delete:2 resize:3 site-resend")
			if err != nil {
				t.Fatal(err)
			}
			runPlan(t, configure(t, plan), plan)
		})
	}
}

func TestTierSurvivesOperations(t *testing.T) {
	for _, text := range []string{
		"parquet tier shards=2 age backup resize:3 correct:1 check restore delete:2 resend add-node",
		"postgres tier shards=2 age db-copy backup age db-failover resize:3 restore delete:2 resend",
		"postgres tier nodes=1 shards=2 age backup delete:4 check restore",
	} {
		t.Run(strings.Fields(text)[0], func(t *testing.T) {
			t.Parallel()
			plan, err := ParsePlan(text)
			if err != nil {
				t.Fatal(err)
			}
			runPlan(t, configure(t, plan), plan)
		})
	}
}
