package edgeclock

import (
	"crypto/rand"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/sluice-iot/sluice/internal/lib/clock"
)

// Sample is one reading of the machine's clocks, in microseconds.
type Sample struct {
	Boot         string // identifies the boot that Uptime counts from
	Uptime       int64  // includes suspension
	Wall         int64
	Synchronized bool // the kernel reports that NTP disciplines Wall
}

var bootID = sync.OnceValue(func() string {
	id, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return rand.Text() // each start then counts as a boot
	}
	return strings.TrimSpace(string(id))
})

func uptime() int64 {
	var t unix.Timespec
	_ = unix.ClockGettime(uptimeClock, &t) // every kernel that Go supports has it
	return t.Nano() / 1000
}

// System reads the machine's clocks.
func System() Sample {
	for {
		// Read before the wall clock, so that the state cannot vouch for a time from before the step.
		disciplined := synchronized()
		s := Sample{Boot: bootID(), Uptime: uptime()}
		now := time.Now()
		s.Wall = clock.Micros(now) // differs from now if a test injects an offset
		s.Synchronized = disciplined && s.Wall == now.UnixMicro()
		if uptime()-s.Uptime < tolerance/4 { // a pause between the readings would look like a step
			return s
		}
	}
}
