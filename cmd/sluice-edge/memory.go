package main

import (
	"os"
	"runtime"
	"runtime/debug"
)

const (
	// gcPercent trades CPU time for memory. A fixed memory limit would make the collector spin at a site that needs more.
	gcPercent = 25
	// procsMax suffices for tens of thousands of messages a second. Each further one has its own allocator caches.
	procsMax = 2
)

// conserveMemory tunes the runtime for a small gateway, unless the environment does.
func conserveMemory() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(gcPercent)
	}
	if os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(min(runtime.GOMAXPROCS(0), procsMax))
	}
}
