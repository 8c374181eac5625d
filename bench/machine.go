package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/bench/report"
)

// machine watches what the machine does to everybody: how long the disk takes for a
// page that is written and synced, and how late a sleeper is woken.
type machine struct {
	f *os.File

	mu         sync.Mutex
	sync, late time.Duration // the longest since the last reset
	err        error
}

// machineEvery is the time between two looks: a stall of that length is seen.
const machineEvery = 20 * time.Millisecond

// watchMachine prepares to look at the disk of dir, or that of temporary files for "".
func watchMachine(dir string) (*machine, error) {
	f, err := os.CreateTemp(dir, "sluice-bench-disk-")
	if err != nil {
		return nil, fmt.Errorf("create disk probe file: %w", err)
	}
	return &machine{f: f}, nil
}

func (m *machine) run(ctx context.Context) {
	page := make([]byte, 4096)
	for ctx.Err() == nil {
		slept := time.Now()
		time.Sleep(machineEvery)
		woken := time.Now()
		_, err := m.f.WriteAt(page, 0)
		err = errors.Join(err, m.f.Sync())
		m.mu.Lock()
		m.late = max(m.late, woken.Sub(slept)-machineEvery)
		m.sync = max(m.sync, time.Since(woken))
		m.err = errors.Join(m.err, err)
		m.mu.Unlock()
		if err != nil {
			return
		}
	}
}

// reset begins a new observation.
func (m *machine) reset() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sync, m.late = 0, 0
}

// longest returns the slowest sync and the latest waking since reset.
func (m *machine) longest() (sync, late time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.sync, m.late
}

// close removes the file; run has ended.
func (m *machine) close() error {
	return errors.Join(m.err, m.f.Close(), os.Remove(m.f.Name()))
}

// LoadAverage is the machine's, over a minute; 0 where the kernel tells none.
func LoadAverage() float64 { return report.ThisMachine().Load }
