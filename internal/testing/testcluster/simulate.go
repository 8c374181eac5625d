package testcluster

import (
	"errors"
	"flag"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/internal/testing/simcluster"
	"github.com/sluice-iot/sluice/internal/testing/testbin"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

const (
	// modeEnv is "processes" if all tests use real processes.
	modeEnv = "TEST_CLUSTER"
	// simulationEnv names the test that a process simulates.
	simulationEnv = "TEST_SIMULATION"
	// exitSkipped is the exit code of a simulation whose test was skipped.
	exitSkipped = 77
	// simulationTimeout is in real time.
	simulationTimeout = 10 * time.Minute
)

// world is set in the process of a simulation.
var world *simcluster.World

// Simulated reports whether this process runs a simulation. It may be called from TestMain.
func Simulated() bool { return os.Getenv(simulationEnv) != "" }

// Simulate runs a top-level test in simulated time, in parallel with others. Each simulation has a process of its own, because it
// replaces the network, and commands replace the environment and the standard streams.
func Simulate(t *testing.T, test func(*testing.T)) {
	t.Helper()
	testenv.Long(t)
	t.Parallel()
	mode := os.Getenv(modeEnv)
	switch {
	case Simulated():
		simulateHere(t, test)
	case mode == "processes" || os.Getenv(testbin.BinaryEnv) != "":
		test(t)
	case mode == "" || mode == "simulated":
		simulateInChild(t)
	default:
		t.Fatalf("%s is %q: use simulated or processes", modeEnv, mode)
	}
}

func simulateInChild(t *testing.T) {
	t.Helper()
	pattern := "^" + regexp.QuoteMeta(t.Name()) + "$"
	if _, subtests, ok := strings.Cut(flag.Lookup("test.run").Value.String(), "/"); ok && !strings.Contains(subtests, "|") {
		pattern += "/" + subtests
	}
	timeout := simulationTimeout
	if deadline, ok := t.Deadline(); ok {
		timeout = max(time.Second, min(timeout, time.Until(deadline)-5*time.Second))
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run="+pattern, "-test.timeout="+timeout.String(), "-test.parallel=4")
	// One thread takes the least CPU time, and simulated time does not depend on speed.
	cmd.Env = append(os.Environ(), simulationEnv+"="+t.Name(), "GOMAXPROCS=1", "TEST_CHILD_GOMAXPROCS=", "GOGC=200", "TMPDIR="+t.TempDir())
	out, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	switch {
	case err == nil:
		t.Logf("simulated in %.1f s of CPU time", (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds())
	case errors.As(err, &exit) && exit.ExitCode() == exitSkipped:
		t.Skipf("%s", out)
	default:
		t.Fatalf("the simulation has failed (%v); %s=processes runs it on real processes\n%s", err, modeEnv, out)
	}
}

// simulateHere ends the process with the result of the test.
func simulateHere(t *testing.T, test func(*testing.T)) {
	seed := uint64(1)
	if text := os.Getenv("SIM_SEED"); text != "" {
		var err error
		if seed, err = strconv.ParseUint(text, 10, 64); err != nil {
			t.Fatalf("SIM_SEED: %v", err)
		}
	}
	name := t.Name()
	now := time.Now()
	synctest.Test(t, func(*testing.T) {
		time.Sleep(time.Until(now)) // a bubble begins in the year 2000
		world = simcluster.NewWorld(seed)
		code := 1
		run := func(t *testing.T) {
			defer func() {
				code = 0
				if t.Skipped() {
					code = exitSkipped
				}
			}()
			test(t)
		}
		// The T of synctest permits no subtests, so the bubble gets a test runner of its own.
		if !testing.RunTests(regexp.MatchString, []testing.InternalTest{{Name: name, F: run}}) {
			code = 1
		}
		os.Exit(code)
	})
}
