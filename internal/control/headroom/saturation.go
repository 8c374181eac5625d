package headroom

import (
	"time"

	"github.com/sluice-iot/sluice/internal/lib/capacity"
)

const (
	saturationEvery = 2 * time.Second
	saturationLasts = 10 * time.Second // as long as the delays that it has caused count against a peer
)

// Saturation detects that a process or its machine is out of CPU time. The zero value is ready for one goroutine.
type Saturation struct {
	cpu     capacity.CPU
	sampled time.Time
	until   time.Time
}

// Recent reports whether that was so in the last seconds. It calls read only when a sample is due.
func (s *Saturation) Recent(now time.Time, read func() capacity.CPU) bool {
	if elapsed := now.Sub(s.sampled); elapsed >= saturationEvery {
		cpu := read()
		total := cpu.Cores * elapsed.Seconds()
		spare := total - (cpu.Used - s.cpu.Used).Seconds()
		if cpu.Idle >= 0 {
			spare = min(spare, (cpu.Idle - s.cpu.Idle).Seconds())
		}
		if !s.sampled.IsZero() && spare < (1-usableShare)*total {
			s.until = now.Add(saturationLasts)
		}
		s.cpu = cpu
		s.sampled = now
	}
	return now.Before(s.until)
}
