package testenv

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

type recorder struct {
	testing.TB
	outcome string
}

func (r *recorder) Fatalf(format string, args ...any) {
	r.outcome += "fail: " + fmt.Sprintf(format, args...)
}

func (r *recorder) Skipf(format string, args ...any) {
	r.outcome += "skip: " + fmt.Sprintf(format, args...)
}

func TestMissingFailsOnlyInCI(t *testing.T) {
	for ci, want := range map[string]string{
		"":     "skip: no tmux",
		"true": "fail: no tmux (required because CI is set)",
	} {
		t.Setenv("CI", ci)
		r := &recorder{TB: t}
		Missing(r, "no %s", "tmux")
		if r.outcome != want {
			t.Errorf("CI=%q: got %q, want %q", ci, r.outcome, want)
		}
	}
}

func TestAbsentRecordingFailsInCI(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("CI", "true")
	t.Setenv("SLUICE_DATA", filepath.Dir(dir))
	r := &recorder{TB: t}
	if got := Recording(r, filepath.Base(dir)); got != dir || r.outcome != "" {
		t.Errorf("got %q and %q, want %q", got, r.outcome, dir)
	}
	if Recording(r, "nab"); !strings.HasPrefix(r.outcome, "fail: recording nab") {
		t.Errorf("got %q, want a failure", r.outcome)
	}
}

// The test runs its own executable as make test and make test-all would.
func TestDeferredPatternsSelectExactlyTheDeferredTests(t *testing.T) {
	if os.Getenv("TESTENV_CHILD") != "" {
		for i, name := range []string{"a (b|c)+", "a", "x/[y]", "a (b|c)+ more"} {
			t.Run(name, func(t *testing.T) {
				if i%2 == 0 {
					Extended(t)
				}
				fmt.Print(i)
			})
		}
		return
	}
	run := func(pattern, list, want string) {
		cmd := exec.Command(os.Args[0], "-test.run", pattern)
		cmd.Env = append(os.Environ(), "TESTENV_CHILD=1", deferredEnv+"="+list)
		if out, err := cmd.CombinedOutput(); err != nil || !strings.HasPrefix(string(out), want+"PASS") {
			t.Fatalf("-run %s: got %q, %v; want the subtests %s", pattern, out, err, want)
		}
	}
	list := filepath.Join(t.TempDir(), "deferred")
	run(t.Name(), list, "13")
	text, err := os.ReadFile(list)
	if err != nil {
		t.Fatal(err)
	}
	var patterns []string
	for line := range strings.Lines(string(text)) {
		_, pattern, _ := strings.Cut(strings.TrimSpace(line), "\t")
		patterns = append(patterns, pattern)
	}
	run(strings.Join(patterns, "|"), "", "02")
}
