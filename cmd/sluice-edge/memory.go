package main

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/sluice-iot/sluice/internal/lib/retry"
)

const (
	// gcPercent trades CPU time for memory. A fixed memory limit would make the collector spin at a site that needs more.
	gcPercent = 25
	// procsMax suffices for tens of thousands of messages a second. Each further one has its own allocator caches.
	procsMax = 2
	// releaseIntervalMax is the interval at which unused pages of the executable are unmapped after startup.
	releaseIntervalMax = time.Minute
	// mappingBytes is the most of the executable that one page fault maps.
	mappingBytes = 16 << 10
)

// conserveMemory tunes the runtime for a small gateway, unless the environment does, and runs until ctx ends.
func conserveMemory(ctx context.Context) {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(gcPercent)
	}
	if os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(min(runtime.GOMAXPROCS(0), procsMax))
	}
	// Initialization, configuration and TLS handshakes map nearly all of the executable, of which forwarding needs a third.
	// Unmapped pages stay in the page cache until the kernel needs the memory.
	ranges := executableRanges()
	for _, r := range ranges {
		r.split()
	}
	for delay := time.Duration(0); retry.Wait(ctx, delay); delay = retry.Next(delay, 250*time.Millisecond, releaseIntervalMax) {
		for _, r := range ranges {
			r.advise(unix.MADV_DONTNEED)
		}
	}
}

type addressRange struct{ start, end uintptr }

func (r addressRange) advise(advice uintptr) {
	_, _, _ = unix.Syscall(unix.SYS_MADVISE, r.start, r.end-r.start, advice) // a failure costs only memory
}

// split divides a mapping by alternating a flag that has no other effect on it. The kernel maps up to 2 MiB around a
// fault, but stays within one mapping.
func (r addressRange) split() {
	step := uintptr(max(mappingBytes, os.Getpagesize()))
	for start := r.start + step; start < r.end; start += 2 * step {
		addressRange{start, min(start+step, r.end)}.advise(unix.MADV_DONTDUMP)
	}
}

// executableRanges returns the read-only mappings of the executable that equal the file. Relocated ones would lose
// their content, and so would breakpoints.
func executableRanges() (ranges []addressRange) {
	path, err := os.Executable()
	maps, _ := os.ReadFile("/proc/self/smaps")
	// Under an emulator, smaps may have the host's addresses, and then differs from maps.
	own, _ := os.ReadFile("/proc/self/maps")
	var candidate addressRange
	for line := range strings.Lines(string(maps)) {
		if err == nil && strings.HasSuffix(line, " "+path+"\n") && strings.Contains(string(own), line) {
			if _, err := fmt.Sscanf(line, "%x-%x r-", &candidate.start, &candidate.end); err != nil {
				candidate = addressRange{}
			}
		} else if size, ok := strings.CutPrefix(line, "Anonymous:"); ok {
			if candidate.end != 0 && strings.TrimSpace(size) == "0 kB" {
				ranges = append(ranges, candidate)
			}
			candidate = addressRange{}
		}
	}
	return ranges
}
