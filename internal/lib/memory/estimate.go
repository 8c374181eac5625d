package memory

import (
	"runtime/metrics"
	"slices"
)

// sample is one observation of the process.
type sample struct {
	cycles  uint64 // completed garbage collections
	live    int64  // heap after the last one, plus the runtime's other memory
	charged int64  // total growth of the shards; it falls when a replica is closed or replaced
}

func readSample(charged int64) sample {
	values := []metrics.Sample{
		{Name: "/gc/cycles/total:gc-cycles"},
		{Name: "/gc/heap/live:bytes"},
		{Name: "/memory/classes/heap/stacks:bytes"},
		{Name: "/memory/classes/metadata/mspan/inuse:bytes"},
		{Name: "/memory/classes/metadata/other:bytes"},
		{Name: "/memory/classes/other:bytes"},
	}
	metrics.Read(values)
	s := sample{cycles: values[0].Value.Uint64(), charged: charged}
	for _, v := range values[1:] {
		s.live += int64(v.Value.Uint64())
	}
	return s
}

// windowSamples is how long memory must be held to count, unless a shard has charged it: five seconds.
const windowSamples = 20

// estimator derives the lasting memory use from samples.
type estimator struct {
	last    sample
	sinceGC int64   // charged since the sample before the last collection
	window  []int64 // recent estimates, each raised by the later charges
}

func (e *estimator) add(s sample) (used int64) {
	growth := max(0, s.charged-e.last.charged)
	if s.cycles != e.last.cycles {
		e.sinceGC = 0
	}
	e.sinceGC += growth
	e.last = s
	if len(e.window) == windowSamples {
		e.window = slices.Delete(e.window, 0, 1)
	}
	for i := range e.window {
		e.window[i] += growth
	}
	e.window = append(e.window, s.live+e.sinceGC)
	return slices.Min(e.window)
}
