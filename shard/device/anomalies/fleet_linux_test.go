package anomalies

import (
	"syscall"
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/feature"
)

// BenchmarkFleet reports the CPU time per reading during the warm-up and after it, with about 40 MB of state.
func BenchmarkFleet(b *testing.B) {
	const size = 30_000
	const rounds = 200
	cpu := func() int64 {
		var usage syscall.Rusage
		syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
		return usage.Utime.Nano()
	}
	for b.Loop() {
		f := newNoisyFleet(size, feature.Latest)
		for _, phase := range []string{"warm-up", "later"} {
			began := cpu()
			f.report(rounds, 20)
			b.ReportMetric(float64(cpu()-began)/(size*rounds*noisySensors), phase+"-ns/reading")
		}
	}
}
