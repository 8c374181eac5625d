// Package collector bounds how much memory Go's garbage collector lets pass before it runs again. By default that is as
// much as is live, which pays where the heap is full of pointers that it has to follow. The state of a shard has hardly
// any: with a million devices, 4 GB of it take the collector 0.4 s of CPU, and 4 GB more to save that are a bad bargain.
//
//	collector.Bound(512 << 20)
//	go collector.Release(ctx)
//	go collector.UseHugePages(ctx)
package collector

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

// percentMax is Go's default.
const percentMax = 100

// cycle is garbage that is found by every run of the collector.
type cycle struct {
	most    uint64
	percent int
	samples [2]metrics.Sample
}

// Bound lets the process allocate most bytes between two runs of the collector: less while its heap is small, and as much
// as the collector has to look through if that is more. Whoever sets GOGC decides that alone. It is called once.
func Bound(most uint64) {
	if os.Getenv("GOGC") != "" {
		return
	}
	c := &cycle{most: most, percent: percentMax}
	c.samples[0].Name, c.samples[1].Name = "/gc/heap/live:bytes", "/gc/scan/heap:bytes"
	c.ran()
}

// ran runs after each run of the collector.
func (c *cycle) ran() {
	metrics.Read(c.samples[:])
	live, scan := c.samples[0].Value.Uint64(), c.samples[1].Value.Uint64()
	percent := percentMax
	if room := max(c.most, scan); room < live {
		percent = max(1, int(percentMax*room/live))
	}
	if off := percent - c.percent; off > c.percent/16 || -off > c.percent/16 { // setting it stops the program for a moment
		debug.SetGCPercent(percent)
		c.percent = percent
	}
	runtime.SetFinalizer(c, (*cycle).ran)
}
