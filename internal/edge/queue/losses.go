package queue

import (
	"fmt"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

// lossLifetime is long, because each change of the problems costs uplink traffic.
const lossLifetime = time.Hour

// losses remembers that a value of an accepted message was replaced or dropped. The cluster sees only the result, so the
// agent must report it.
type losses struct {
	mu      sync.Mutex
	example string // the first one since the problem has begun
	last    time.Time
}

func (l *losses) note(m *telemetry.Message) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.last) > lossLifetime {
		l.example = fmt.Sprintf("device %s: %s", m.Device, m.Loss)
	}
	l.last = time.Now()
}

// problem returns "" if there was no recent loss.
func (l *losses) problem() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.last) > lossLifetime {
		return ""
	}
	return "messages were not stored in full within the last hour, for example: " + l.example
}
