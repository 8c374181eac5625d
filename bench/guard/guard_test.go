package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func TestVerdictTellsChangesFromNoise(t *testing.T) {
	for _, c := range []struct {
		name    string
		percent []float64 // now, of the base, in each round
		want    verdict
	}{
		{"the same", []float64{99, 101, 100, 103, 97, 100, 102, 98, 100}, notSlower},
		{"one round disturbed", []float64{99, 101, 100, 300, 97, 100, 102, 98, 100}, notSlower},
		{"within the tolerance", []float64{106, 107, 108, 107, 106, 107, 108, 107, 107}, notSlower},
		{"a fifth more", []float64{118, 122, 120, 125, 60, 119, 121, 117, 120}, slower},
		{"a fifth more at the median of noise", []float64{80, 160, 120, 150, 70, 119, 190, 95, 130}, unclear},
		{"six rounds have to agree", []float64{120, 120, 120, 120, 120, 90}, unclear},
		{"half", []float64{50, 52, 48, 51, 49, 50, 55, 45, 50}, faster},
	} {
		var f finding
		for _, p := range c.percent {
			f.base, f.now = append(f.base, cost{steps: 100}), append(f.now, cost{steps: p})
		}
		if got := f.verdict(0.1); got != c.want {
			t.Errorf("%s, %v: %s, want %s", c.name, c.percent, got, c.want)
		}
	}
}

func TestEveryStageHasItsBenchmark(t *testing.T) {
	now := tree{dir: "../.."}
	for _, s := range stages {
		if pkg, err := now.locate(s); pkg != s.pkg {
			t.Errorf("%s: Benchmark%s is in %q (%v), the stage says %q", s.name, s.benchmark, pkg, err, s.pkg)
		}
	}
}

// work is a package whose benchmarks take so many steps for an iteration.
func work(steps map[string]int) string {
	text := "package work\n\nimport \"testing\"\n\nvar sink int\n\nfunc spin(b *testing.B, n int) {\n\tfor b.Loop() {\n\t\tfor i := range n {\n\t\t\tsink = sink*31 + i\n\t\t}\n\t}\n}\n"
	for name, n := range steps {
		text += fmt.Sprintf("\nfunc Benchmark%s(b *testing.B) { b.Run(\"n=1\", func(b *testing.B) { spin(b, %d) }) }\n", name, n)
	}
	return text
}

func TestGuardNoticesASlowedStageThatHasMoved(t *testing.T) {
	testenv.Long(t)
	repository, tmp := t.TempDir(), t.TempDir()
	t.Setenv("TMPDIR", tmp)
	for _, v := range os.Environ() { // under a hook of git, they would name the project's own repository
		if name, _, _ := strings.Cut(v, "="); strings.HasPrefix(name, "GIT_") {
			t.Setenv(name, "")
			os.Unsetenv(name)
		}
	}
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	write := func(name, text string) {
		name = filepath.Join(repository, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	write("go.mod", "module example.test/work\n\ngo 1.24\n")
	write("old/work_test.go", work(map[string]int{"Slowed": 20_000}))
	for _, args := range []string{"init", "add .", "-c user.name=t -c user.email=t@example.test commit -m first", "mv old new"} {
		if _, err := output(t.Context(), repository, "git", strings.Fields(args)...); err != nil {
			t.Fatal(err)
		}
	}
	write("new/work_test.go", work(map[string]int{"Slowed": 120_000, "Added": 20_000}))
	of := func(names ...string) (list []stage) {
		for _, name := range names {
			list = append(list, stage{name: strings.ToLower(name), pkg: "new", benchmark: name + "/n=1", ops: 1000, unitsPerOp: 1})
		}
		return list
	}

	var out strings.Builder
	cfg := config{dir: repository, base: "HEAD", stages: of("Slowed", "Added"), rounds: roundsMin, tolerance: 0.1}
	err := guard(t.Context(), cfg, &out, io.Discard)
	if !errors.Is(err, errSlower) || !strings.Contains(out.String(), "Slower than in HEAD: slowed (+") || !strings.Contains(out.String(), "HEAD has no such benchmark: added.") {
		t.Errorf("%v, and it says\n%s", err, &out)
	}

	cfg.stages = of("Removed")
	if err := guard(t.Context(), cfg, io.Discard, io.Discard); !errors.Is(err, errAbsent) {
		t.Errorf("with a stage that the working tree lacks: %v", err)
	}
	cfg.base = "v99"
	if err := guard(t.Context(), cfg, io.Discard, io.Discard); err == nil || !strings.Contains(err.Error(), `unknown revision "v99"`) {
		t.Errorf("with an unknown base: %v", err)
	}
	if left, err := os.ReadDir(tmp); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}
