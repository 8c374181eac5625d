package releasecheck

import (
	"bytes"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/sluice-iot/sluice/internal/testing/testbin"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

const root = "../../"

func TestMain(m *testing.M) { os.Exit(testbin.Run(m.Run)) }

func output(t *testing.T, input []byte, program string, args ...string) []byte {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Stdin = bytes.NewReader(input)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v: %s", cmd, err, &stderr)
	}
	return out
}

type release struct {
	binary string
	commit string // empty for the working tree
}

// build returns a revision, or the previous release for "".
func build(t *testing.T, revision string) release {
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), root+"bench/release.sh", "--quick", revision)
	cmd.Stderr = &stderr
	path, err := cmd.Output()
	if cmd.ProcessState.ExitCode() == 3 {
		testenv.Missing(t, "%s", &stderr)
	} else if err != nil {
		t.Fatalf("%v: %s", err, &stderr)
	}
	binary := strings.TrimSpace(string(path))
	return release{binary: binary, commit: filepath.Base(filepath.Dir(binary))}
}

// candidate returns the release under test.
func candidate(t *testing.T) release {
	r := release{binary: os.Getenv("RELEASE_BINARY"), commit: os.Getenv("RELEASE_AFTER")}
	switch {
	case r.binary != "":
		return r
	case r.commit != "":
		return build(t, r.commit)
	}
	return release{binary: testbin.Sluice(t)}
}

// compareReleases returns the differences by step, and whether all parts have run. They run at once, because they mostly wait.
func compareReleases(t *testing.T, before, after release) (found map[string]string, complete bool) {
	for _, program := range []string{"curl", "jq", "mosquitto_sub", "psql"} {
		if _, err := exec.LookPath(program); err != nil {
			testenv.Missing(t, "%v: make release-check installs it", err)
		}
	}
	parts := map[string]func(*testing.T, release, release) map[string]string{
		"new":      compareNewClusters,
		"upgraded": compareUpgrade,
		"chart":    compareCharts,
	}
	results := make(chan map[string]string, len(parts))
	var running sync.WaitGroup
	for name, compare := range parts {
		running.Go(func() {
			t.Run(name, func(t *testing.T) { results <- compare(t, before, after) })
		})
	}
	running.Wait()
	close(results)
	complete = len(results) == len(parts)
	found = map[string]string{}
	for differences := range results {
		maps.Copy(found, differences)
	}
	return found, complete
}

func TestBehaviourOfThePreviousRelease(t *testing.T) {
	testenv.Extended(t)
	before := build(t, os.Getenv("RELEASE_BEFORE"))
	after := candidate(t)
	_, entries := readSections(t, differencesFile)
	announced := announcedNames(after.changelog(t), before.changelog(t))
	found, complete := compareReleases(t, before, after)
	for _, problem := range unexcused(found, complete, entries, announced) {
		t.Error(problem)
	}
}
