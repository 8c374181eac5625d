package health

import (
	"fmt"
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/telemetry"
)

// Alarms are those of one node: whatever runs there adds its own. All methods may be called from
// any goroutine.
type Alarms struct {
	node   telemetry.NodeID
	memory memory

	mu         sync.Mutex
	sources    []Source
	suspicions []suspicion
	duties     func() string
}

type suspicion struct {
	code  alarm.Code
	holds func() bool
}

// Report has the alarms of a node.
type Report struct {
	Alarms    []alarm.Alarm // in the order of their sources, followed by the remembered ones
	Dormant   []alarm.Alarm // from before a restart or a change of leader; they last while any node suspects their cause
	Suspected []alarm.Code  // causes that hold, but not yet for long enough
}

// NewAlarms has no alarms yet.
func NewAlarms(node telemetry.NodeID) *Alarms {
	return &Alarms{node: node, duties: func() string { return "" }, memory: memory{changed: make(chan struct{}, 1), entries: map[alarmKey]*remembered{}}}
}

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

// RegisterCause adds a function that reports the cause of an alarm before the alarm's delay is over. It must not block.
func (a *Alarms) RegisterCause(code alarm.Code, holds func() bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.suspicions = append(a.suspicions, suspicion{code, holds})
}

// Report asks the sources.
func (a *Alarms) Report() (r Report) {
	a.mu.Lock()
	sources := a.sources
	suspicions := a.suspicions
	duties := a.duties
	a.mu.Unlock()
	before := duties()
	var raised []alarm.Alarm
	for _, source := range sources {
		for _, found := range source() {
			found.Text = obs.OneLine(found.Text)
			raised = append(raised, found.OnNode(string(a.node)))
		}
	}
	for _, s := range suspicions {
		if s.holds() && !slices.ContainsFunc(raised, func(a alarm.Alarm) bool { return a.Code == s.code }) {
			r.Suspected = append(r.Suspected, s.code)
		}
	}
	r.Alarms, r.Dormant = a.memory.update(raised, before, duties())
	return r
}

// Details returns the alarms of Report.
func (a *Alarms) Details() []alarm.Alarm { return a.Report().Alarms }

// List returns the texts of Details.
func (a *Alarms) List() []string { return alarm.Texts(a.Details()) }
