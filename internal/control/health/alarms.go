package health

import (
	"fmt"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/telemetry"
)

// Alarms are those of one node: whatever runs there adds its own. All methods may be called from
// any goroutine.
type Alarms struct {
	node telemetry.NodeID

	mu      sync.Mutex
	sources []func() []string
}

// NewAlarms has no alarms yet.
func NewAlarms(node telemetry.NodeID) *Alarms { return &Alarms{node: node} }

// Add adds functions that tell alarms whenever somebody looks, "" for none. They must not block.
func (a *Alarms) Add(sources ...func() []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.sources = append(a.sources, sources...)
}

// AddOwn does the same for alarms about this node, whose name is put in front of them.
func (a *Alarms) AddOwn(sources ...func() []string) {
	for _, source := range sources {
		a.Add(func() (out []string) {
			for _, text := range source() {
				if text != "" {
					out = append(out, fmt.Sprintf("node %s: %s", a.node, text))
				}
			}
			return out
		})
	}
}

// List is what all sources say now, in the order in which they were added.
func (a *Alarms) List() (out []string) {
	a.mu.Lock()
	sources := a.sources
	a.mu.Unlock()
	for _, source := range sources {
		for _, text := range source() {
			if text != "" {
				out = append(out, obs.OneLine(text))
			}
		}
	}
	return out
}
