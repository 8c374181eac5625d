package headroom

import (
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/capacity"
)

func TestSaturationOutlastsItsCause(t *testing.T) {
	var s Saturation
	now := time.Now()
	cpu := capacity.CPU{Cores: 2}
	for _, step := range []struct {
		name       string
		used, idle time.Duration // in each second
		seconds    int
		want       bool
	}{
		{"half loaded", time.Second, time.Second, 5, false},
		{"busy neighbours", 0, 0, 4, true},
		{"just afterwards", 0, time.Second, 6, true},
		{"later", 0, time.Second, 6, false},
		{"quota used up", 2 * time.Second, time.Minute, 4, true},
	} {
		var got bool
		for range step.seconds {
			now = now.Add(time.Second)
			cpu.Used += step.used
			cpu.Idle += step.idle
			got = s.Recent(now, func() capacity.CPU { return cpu })
		}
		if got != step.want {
			t.Errorf("%s: saturated: %t, want %t", step.name, got, step.want)
		}
	}
}
