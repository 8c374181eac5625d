package testbin

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func TestRunReturnsTheExitCodeOfTheTests(t *testing.T) {
	t.Setenv("GORACE", "")
	for want := range 3 {
		if got := Run(func() int { return want }); got != want {
			t.Errorf("exit code %d, want %d", got, want)
		}
	}
}

func TestRaceInAKilledProcessFailsARaceBuild(t *testing.T) {
	t.Setenv("GORACE", "")
	t.Cleanup(builds.Clear)
	_, err := run(func() int {
		racy, err := Variant{Package: "./testdata/racy"}.Build()
		if err != nil {
			t.Fatal(err)
		}
		if err := exec.CommandContext(t.Context(), racy).Run(); fmt.Sprint(err) != "signal: killed" {
			t.Errorf("process ended with %v, want SIGKILL", err)
		}
		return 0
	})
	if reported := strings.Contains(fmt.Sprint(err), "DATA RACE"); reported != testenv.Race {
		t.Errorf("race detector enabled: %v, error: %v", testenv.Race, err)
	}
}
