package releasecheck

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/testing/testbin"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

const (
	// shortSuite is the part that fits into CI. It covers the command line, settings, tokens, imports and queries.
	shortSuite = "^(TestSharedCluster|TestApplySettings|TestALimitedTokenDoesOnlyItsJob)$"
	// quickFlags are those of bench/release.sh --quick, whose compiled packages the suite then shares.
	quickFlags = "-gcflags=github.com/sluice-iot/sluice/...=-N -l -dwarf=false"
	// builderFile is the only file that is replaced in the release's checkout. It builds the executables under test.
	builderFile = "internal/testing/testbin/build.go"
)

// TestSuiteOfThePreviousRelease runs the tests that match RELEASE_SUITE, by default shortSuite.
func TestSuiteOfThePreviousRelease(t *testing.T) {
	testenv.Extended(t)
	t.Parallel()
	before := build(t, os.Getenv("RELEASE_BEFORE"))
	file := "testdata/differences/tests/" + before.commit[:7] + ".txt"
	accepted := acceptedFailures(t, file)
	s := compileSuite(t, before, candidate(t))

	results := s.run(t, cmp.Or(os.Getenv("RELEASE_SUITE"), shortSuite), cmp.Or(os.Getenv("RELEASE_PARALLEL"), "3"))
	for _, name := range results.unexpected(accepted) {
		t.Errorf("%s\nrestore the behaviour. If the test depends on the version or on a message, or the difference is an addition or a correction, "+
			"list it in %s:\n## %s\nversion|message|addition|correction: REASON\nA PART OF EACH ERROR", &results[name].output, file, name)
	}
	for _, name := range slices.Sorted(maps.Keys(accepted)) {
		if r := results[name]; r != nil && r.action == passed {
			t.Errorf("%s: %s passes", file, name)
		}
	}
	t.Logf("passed: %d, failed: %q, skipped: %q", len(results.with(passed)), results.with(failed), results.with(skipped))
}

// suite is the compiled package e2e of a release.
type suite struct {
	binary, dir string
	environ     []string
}

// checkOut makes a clone instead of an archive, because some tests build earlier releases from the history.
func checkOut(t *testing.T, commit string) string {
	dir := t.TempDir()
	output(t, nil, "git", "clone", "--quiet", "--shared", "--no-checkout", root, dir)
	output(t, nil, "git", "-C", dir, "checkout", "--quiet", "--detach", commit)
	return dir
}

func compileSuite(t *testing.T, before, after release) suite {
	workingTree, err := filepath.Abs(root)
	must(t, err)
	source := workingTree
	if after.commit != "" {
		source = checkOut(t, after.commit)
	}
	tree := checkOut(t, before.commit)
	if os.Getenv("RELEASE_SUITE") != "" { // shortSuite needs no npm packages
		installPackages(t, workingTree, tree)
	}
	builder, err := os.ReadFile(root + builderFile)
	must(t, err)
	must(t, os.WriteFile(filepath.Join(tree, builderFile), builder, 0o600))
	s := suite{binary: filepath.Join(t.TempDir(), "e2e.test"), dir: filepath.Join(tree, "e2e")}
	output(t, nil, "go", "test", "-C", tree, "-c", "-vet=off", quickFlags, "-o", s.binary, "./e2e")
	s.environ = append(os.Environ(), testbin.SourceEnv+"="+source, testbin.BinaryEnv+"="+after.binary, "TEST_DEFERRED=")
	if recordings := cmp.Or(os.Getenv("SLUICE_DATA"), "../shared/data"); !filepath.IsAbs(recordings) {
		s.environ = append(s.environ, "SLUICE_DATA="+filepath.Join(workingTree, recordings))
	}
	return s
}

// installPackages installs a release's own versions of the npm packages that make test-deps has installed in the working tree.
func installPackages(t *testing.T, workingTree, tree string) {
	for manifest := range strings.Lines(string(output(t, nil, "git", "-C", tree, "ls-files", "*/package.json"))) {
		dir := filepath.Dir(manifest)
		if _, err := os.Stat(filepath.Join(workingTree, dir, "node_modules")); err == nil {
			output(t, nil, root+"deploy/test/npm-install.sh", filepath.Join(tree, dir))
		}
	}
}

func (s suite) run(t *testing.T, filter, parallel string) testResults {
	cmd := exec.CommandContext(t.Context(), "go", "tool", "test2json", s.binary,
		"-test.v=test2json", "-test.timeout=0", "-test.run="+filter, "-test.parallel="+parallel)
	cmd.Dir = s.dir
	cmd.Env = s.environ
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	events, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	results, err := readResults(events, t.Output())
	_, _ = io.Copy(io.Discard, events)
	exit := cmd.Wait()
	if err == nil && len(results.with(failed)) == 0 {
		err = exit
	}
	if err != nil {
		t.Fatalf("run the tests that match %s: %v\n%s", filter, err, &stderr)
	}
	return results
}

// The final actions of a test in the output of test2json.
const (
	passed  = "pass"
	failed  = "fail"
	skipped = "skip"
)

type testResult struct {
	action string // empty while the test runs
	output strings.Builder
}

// testResults has tests and subtests by name.
type testResults map[string]*testResult

// readResults fails if no test has run or the process has ended early, as after a panic, because the remaining tests are unknown.
func readResults(events io.Reader, progress io.Writer) (testResults, error) {
	results := testResults{}
	var all strings.Builder
	complete := false
	for decoder := json.NewDecoder(events); decoder.More(); {
		var e struct{ Action, Test, Output string }
		if err := decoder.Decode(&e); err != nil {
			return nil, err
		}
		all.WriteString(e.Output)
		if e.Test == "" {
			complete = complete || e.Output == "PASS\n" || e.Output == "FAIL\n"
			continue
		}
		if results[e.Test] == nil {
			results[e.Test] = &testResult{}
		}
		results[e.Test].output.WriteString(e.Output)
		if e.Action == passed || e.Action == failed || e.Action == skipped {
			results[e.Test].action = e.Action
			if topLevelOf(e.Test) == e.Test {
				fmt.Fprintln(progress, e.Action, e.Test)
			}
		}
	}
	const tailBytes = 20 << 10
	switch {
	case !complete:
		return nil, fmt.Errorf("the suite ended early:\n%s", all.String()[max(0, all.Len()-tailBytes):])
	case len(results) == 0:
		return nil, errors.New("no test matches")
	}
	return results, nil
}

func (results testResults) with(action string) (names []string) {
	for _, name := range slices.Sorted(maps.Keys(results)) {
		if results[name].action == action {
			names = append(names, name)
		}
	}
	return names
}

// unexpected returns the failures that no entry accepts. A test with a failed subtest is judged by its subtests.
func (results testResults) unexpected(accepted map[string][]string) []string {
	failures := results.with(failed)
	return slices.DeleteFunc(slices.Clone(failures), func(name string) bool {
		isSubtest := func(other string) bool { return strings.HasPrefix(other, name+"/") }
		isMissing := func(part string) bool { return !strings.Contains(results[name].output.String(), part) }
		return slices.ContainsFunc(failures, isSubtest) || accepted[name] != nil && !slices.ContainsFunc(accepted[name], isMissing)
	})
}

func topLevelOf(test string) string {
	name, _, _ := strings.Cut(test, "/")
	return name
}
