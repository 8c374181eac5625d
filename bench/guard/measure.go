package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// benchmark is a stage, built in one tree.
type benchmark struct {
	stage
	tree, binary, dir, tmp string
}

// cost is the CPU time of a unit of work in one run.
type cost struct {
	ns    float64
	steps float64 // of the reference loop
}

// setupOps are the iterations of a run that is all setup. Not 1: for more, package testing sets a benchmark up twice.
const setupOps = 2

// round runs the benchmarks once, between two runs of the reference loop. They are started together on one CPU, where
// they take turns every few milliseconds. The speed of a shared core changes several times a second: one after the
// other, two runs of the same code differ by up to a third, and in this way by a few per cent.
func round(ctx context.Context, benchmarks []*benchmark) ([]cost, error) {
	var before, after float64
	costs := make([]cost, len(benchmarks))
	err := errors.Join(
		onOneCPU(1, func(int) error { before = reference(); return nil }),
		onOneCPU(len(benchmarks), func(i int) (err error) { costs[i].ns, err = benchmarks[i].measure(ctx); return err }),
		onOneCPU(1, func(int) error { after = reference(); return nil }),
	)
	for i := range costs {
		costs[i].steps = costs[i].ns / ((before + after) / 2)
	}
	return costs, err
}

// onOneCPU calls f for 0 to n-1 at the same time, and waits for all.
func onOneCPU(n int, f func(int) error) error {
	errs := make([]error, n)
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() {
			runtime.LockOSThread() // for good: the thread ends with the goroutine, and no build inherits its CPU
			if err := pin(); err != nil {
				errs[i] = fmt.Errorf("choose a CPU: %w", err)
				return
			}
			errs[i] = f(i)
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// measure is the CPU time of a unit of work in nanoseconds.
func (b *benchmark) measure(ctx context.Context) (ns float64, err error) {
	result, cpu, err := b.run(ctx, b.ops)
	if err != nil {
		return 0, err
	}
	if b.metric == "" {
		_, setup, err := b.run(ctx, setupOps)
		if err != nil {
			return 0, err
		}
		ns = float64(cpu-setup) / float64(b.ops-setupOps) / b.unitsPerOp
	} else if i := slices.Index(result, b.metric); i > 0 {
		value, _ := strconv.ParseFloat(result[i-1], 64) // 0 is refused below
		ns = value * b.metricNs
	} else {
		return 0, fmt.Errorf("%s has no %s in %q", b.tree, b.metric, strings.Join(result, " "))
	}
	if !(ns > 0) {
		return 0, fmt.Errorf("%d iterations of Benchmark%s take no measurable time in %s: increase the iterations", b.ops, b.benchmark, b.tree)
	}
	return ns, nil
}

// run gives the words of the benchmark's line, and the CPU time of its process. It has one thread for goroutines: with
// more, those that look for work burn CPU, the more the emptier the machine is.
func (b *benchmark) run(ctx context.Context, ops int) (result []string, cpu time.Duration, err error) {
	pattern := "^Benchmark" + strings.ReplaceAll(regexp.QuoteMeta(b.benchmark), "/", "$/^") + "$"
	cmd := exec.CommandContext(ctx, b.binary, "-test.run=^$", "-test.bench="+pattern, fmt.Sprintf("-test.benchtime=%dx", ops))
	cmd.Dir, cmd.Env = b.dir, append(os.Environ(), "GOMAXPROCS=1", "TMPDIR="+b.tmp)
	cmd.WaitDelay = time.Second // for a server that the benchmark has started, after an interrupt
	out, err := cmd.CombinedOutput()
	if err != nil {
		return nil, 0, fmt.Errorf("run Benchmark%s of %s: %w", b.benchmark, b.tree, withOutput(err, out))
	}
	for line := range strings.Lines(string(out)) {
		if words := strings.Fields(line); len(words) > 1 && words[0] == "Benchmark"+b.benchmark {
			return words, cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), nil
		}
	}
	return nil, 0, fmt.Errorf("%w: Benchmark%s produced no result", errAbsent, b.benchmark)
}

// referenceSteps take about 10 ms.
const referenceSteps = 4 << 20

// referenceTable fits into the second level of caches, as most of what a stage touches does.
var referenceTable [1 << 15]uint64

// reference is the CPU time in nanoseconds of one step of a loop that multiplies, shifts, loads and stores. Steps
// overlap in the processor, so the loop suffers as real code does when another thread shares the core.
func reference() float64 {
	began := ownCPU()
	var sum uint64
	for i := range uint64(referenceSteps) {
		x := i * 0x9e3779b97f4a7c15 // splitmix64 (Steele, Lea and Flood, 2014)
		x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
		x = (x ^ x>>27) * 0x94d049bb133111eb
		slot := &referenceTable[x>>49]
		sum += *slot
		*slot = sum ^ x
	}
	return float64(ownCPU()-began) / referenceSteps
}

func ownCPU() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // fails only for a wrong argument
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
