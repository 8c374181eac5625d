package health

import (
	"fmt"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/telemetry"
)

// Alarms are those of one node: whatever runs there adds its own. All methods may be called from
// any goroutine.
type Alarms struct {
	node telemetry.NodeID

	mu      sync.Mutex
	sources []Source
}

// NewAlarms has no alarms yet.
func NewAlarms(node telemetry.NodeID) *Alarms { return &Alarms{node: node} }

// Source returns the current alarms of a component. It must not block.
type Source func() []alarm.Alarm

// Coded is the source for a component whose texts all describe one problem. Empty texts are ignored.
func Coded(code alarm.Code, texts func() []string) Source {
	return func() []alarm.Alarm { return alarm.FromTexts(code, "", texts()...) }
}

// Register adds sources.
func (a *Alarms) Register(sources ...Source) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.sources = append(a.sources, sources...)
}

// RegisterOwn adds sources whose texts need the name of this node in front.
func (a *Alarms) RegisterOwn(sources ...Source) {
	for _, source := range sources {
		a.Register(func() (out []alarm.Alarm) {
			for _, found := range source() {
				found.Text = fmt.Sprintf("node %s: %s", a.node, found.Text)
				out = append(out, found)
			}
			return out
		})
	}
}

// Details returns the current alarms in the order of their sources.
func (a *Alarms) Details() (out []alarm.Alarm) {
	a.mu.Lock()
	sources := a.sources
	a.mu.Unlock()
	for _, source := range sources {
		for _, found := range source() {
			found.Text = obs.OneLine(found.Text)
			out = append(out, found.OnNode(string(a.node)))
		}
	}
	return out
}

// List returns the texts of Details.
func (a *Alarms) List() []string { return alarm.Texts(a.Details()) }

// Add is Register for texts without a code. It exists for users of cluster/health.
func (a *Alarms) Add(sources ...func() []string) {
	for _, source := range sources {
		a.Register(Coded(alarm.Other, source))
	}
}

// AddOwn is RegisterOwn for texts without a code. It exists for users of cluster/health.
func (a *Alarms) AddOwn(sources ...func() []string) {
	for _, source := range sources {
		a.RegisterOwn(Coded(alarm.Other, source))
	}
}
