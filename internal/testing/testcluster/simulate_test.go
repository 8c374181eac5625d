package testcluster

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/testing/testbin"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func TestMain(m *testing.M) { os.Exit(testbin.Run(m.Run)) }

func TestCommandReachesTheSurvivorsOfAKill(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := Start(t).Nodes()
		cl, err := nodes[0].Client()
		if err != nil {
			t.Fatal(err)
		}
		_, err = cl.Publish(t.Context(), []byte(`{"device_id":"pump","sensors":{"rpm":1450}}`), "")
		if err = errors.Join(err, nodes[0].Kill()); err != nil {
			t.Fatal(err)
		}
		testenv.Eventually(t, "another node returns the reading", func() error {
			out, err := Command(t, "query", "pump", "--api", nodes[1].URL()).CombinedOutput()
			if !strings.Contains(string(out), "1450") {
				return fmt.Errorf("%s (%w)", out, err)
			}
			return nil
		})
	})
}

// outcomeEnv selects how TestOutcome ends.
const outcomeEnv = "TEST_OUTCOME"

func TestOutcome(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		switch os.Getenv(outcomeEnv) {
		case "timeout":
			Start(t)
			testenv.Eventually(t, "the impossible happens", func() error { return errors.New("the last error") })
		case "subtest":
			t.Run("inner", func(t *testing.T) { t.Error("in a subtest") })
		case "cleanup":
			t.Cleanup(func() { t.Error("in a cleanup") })
		case "panic":
			panic("in the test")
		case "skip":
			t.Skip("for a reason")
		default:
			began := time.Now()
			time.Sleep(time.Millisecond)
			if took := time.Since(began); Simulated() && took != time.Millisecond {
				t.Errorf("a simulated millisecond took %v", took)
			}
		}
	})
}

func TestSimulationReportsItsOutcome(t *testing.T) {
	testenv.Long(t)
	for outcome, want := range map[string][]string{
		"timeout": {"--- FAIL", "not within 3m0s: the impossible happens: the last error", "n2.log ends:", "node is serving"},
		"subtest": {"--- FAIL", "in a subtest"},
		"cleanup": {"--- FAIL", "in a cleanup"},
		"panic":   {"--- FAIL", "panic: in the test"},
		"skip":    {"--- SKIP"},
		"pass":    {"--- PASS"},
	} {
		kept := t.TempDir()
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run=^TestOutcome$")
		cmd.Env = append(os.Environ(), outcomeEnv+"="+outcome, modeEnv+"=simulated", logsEnv+"="+kept)
		out, err := cmd.CombinedOutput()
		if (err != nil) != (want[0] == "--- FAIL") {
			t.Errorf("%s: the exit status is %v\n%s", outcome, err, out)
		}
		logs, _ := filepath.Glob(filepath.Join(kept, "TestOutcome", "*", "n0.log"))
		for _, name := range logs {
			text, _ := os.ReadFile(name)
			out = append(out, text...)
		}
		for _, part := range want {
			if !strings.Contains(string(out), part) {
				t.Errorf("%s: the output lacks %q\n%s", outcome, part, out)
			}
		}
	}
}
