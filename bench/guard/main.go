// Command guard says which stages of a message take more CPU in the working tree than in another revision.
// `make bench-guard` runs it.
//
// It builds the benchmark of each stage in both trees and lets the two take turns on one CPU. A run counts as its CPU
// time per unit of work, divided by that of a reference loop just before and after it. So neither other programs nor a
// slower machine change the figure much. A stage is slower when the median over the rounds is beyond the tolerance and a
// sign test excludes noise.
//
// The other revision is unpacked into a temporary directory, which is removed at the end; the repository is only read.
// The exit code is 1 when a stage is slower, and 2 when nothing can be said.
//
// It does not see what costs no CPU: waiting for a lock, a timer or a disk.
//
//	go run ./bench/guard -base HEAD~5 -only 'parse|log'
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
)

// lastRelease is the revision that the guard compares with unless it is told another.
const lastRelease = "565e9ed6"

// errSlower is the finding that the guard is for.
var errSlower = errors.New("slower")

type config struct {
	dir, base string // the working tree, and the revision to compare it with
	stages    []stage
	rounds    int     // at least; a stage that is not decided then gets up to roundsFactor times as many
	tolerance float64 // 0.1: up to a tenth more is not slower
}

const roundsFactor = 3

func main() {
	base := flag.String("base", lastRelease, "revision to compare the working tree with")
	only := flag.String("only", "", "regular expression: only stages whose name matches")
	rounds := flag.Int("rounds", 9, "runs per stage and tree; up to three times as many if the result is inconclusive")
	tolerance := flag.Float64("tolerance", 10, "allowed CPU increase per stage, in percent")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	chosen, err := choose(stages, *only)
	if err == nil {
		err = guard(ctx, config{dir: ".", base: *base, stages: chosen, rounds: *rounds, tolerance: *tolerance / 100}, os.Stdout, os.Stderr)
	}
	stop()
	if errors.Is(err, errSlower) {
		os.Exit(1)
	} else if err != nil {
		fmt.Fprintln(os.Stderr, "guard:", err)
		os.Exit(2)
	}
}

func choose(all []stage, only string) ([]stage, error) {
	re, err := regexp.Compile(only)
	if err != nil {
		return nil, fmt.Errorf("choose stages: %w", err)
	}
	var names []string
	chosen := slices.DeleteFunc(slices.Clone(all), func(s stage) bool {
		names = append(names, s.name)
		return !re.MatchString(s.name)
	})
	if len(chosen) == 0 {
		return nil, fmt.Errorf("no stage matches %q; available: %q", only, names)
	}
	return chosen, nil
}

// guard compares, writes what it has found to out, and returns errSlower if a stage is.
func guard(ctx context.Context, cfg config, out, progress io.Writer) (err error) {
	if cfg.rounds < roundsMin || cfg.rounds > roundsMax || !(cfg.tolerance > 0) {
		return fmt.Errorf("%d rounds, a tolerance of %g %%: use %d to %d, and more than 0", cfg.rounds, 100*cfg.tolerance, roundsMin, roundsMax)
	}
	tmp, err := os.MkdirTemp("", "sluice-guard-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(tmp)) }()
	now := &tree{name: "the working tree", dir: cfg.dir, tmp: filepath.Join(tmp, "now")}
	base := &tree{name: cfg.base, dir: filepath.Join(tmp, "source"), tmp: filepath.Join(tmp, "base")}
	if err := unpack(ctx, cfg.dir, cfg.base, base.dir); err != nil {
		return err
	}
	if err := base.adopt(ctx, now, cfg.stages); err != nil {
		return err
	}
	var found []finding
	for _, s := range cfg.stages {
		fmt.Fprintf(progress, "%s ... ", s.name)
		f, err := compare(ctx, cfg, s, base, now)
		if ctx.Err() != nil {
			err = errors.New("interrupted")
		}
		if err != nil {
			fmt.Fprintln(progress)
			return fmt.Errorf("%s: %w", s.name, err)
		}
		fmt.Fprintln(progress, f.verdict(cfg.tolerance))
		found = append(found, f)
	}
	return tell(out, cfg, found)
}

// compare runs one stage. It is an error if the working tree does not have it: the guard would cover less, unnoticed.
func compare(ctx context.Context, cfg config, s stage, base, now *tree) (finding, error) {
	f := finding{stage: s}
	b, err := now.prepare(ctx, s)
	if err != nil {
		return f, fmt.Errorf("%s: %w", now.name, err)
	}
	benchmarks := []*benchmark{b}
	if b, err = base.prepare(ctx, s); err == nil {
		benchmarks = append(benchmarks, b)
	} else if !errors.Is(err, errAbsent) {
		return f, fmt.Errorf("%s: %w", base.name, err)
	}
	for len(f.now) < cfg.rounds || len(f.now) < roundsFactor*cfg.rounds && f.verdict(cfg.tolerance) == unclear {
		costs, err := round(ctx, benchmarks)
		if err != nil {
			return f, err
		}
		f.now, f.base = append(f.now, costs[0]), append(f.base, costs[1:]...)
	}
	return f, nil
}
