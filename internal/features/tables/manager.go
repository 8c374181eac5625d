package tables

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/internal/features/feed"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry"
)

// Deps connect a Manager to its node.
type Deps struct {
	Feed *feed.Service
	// Devices has the contract of route.Router.Devices.
	Devices func(context.Context, machine.DeviceQuery) ([]machine.Device, error)
	// Replica returns the state of this node's replica of a shard, or nil.
	Replica func(telemetry.ShardID) *machine.Machine
}

// Manager runs the workers of one node.
type Manager struct {
	logger  *slog.Logger
	metrics *metrics
	changed chan struct{}

	mu          sync.Mutex
	definitions map[string]*definition
	workers     map[string]*worker
}

// NewManager returns a Manager without tables. They arrive through [Manager.Use].
func NewManager(logger *slog.Logger, reg prometheus.Registerer) *Manager {
	return &Manager{logger: logger, metrics: newMetrics(reg), changed: make(chan struct{}, 1), workers: map[string]*worker{}}
}

// Use implements settings.Kind.Use.
func (m *Manager) Use(texts map[string]string) (err error) {
	valid := map[string]*definition{}
	for name, text := range texts {
		if d, invalid := parse(name, text); invalid != nil {
			err = errors.Join(err, invalid)
		} else {
			valid[name] = d
		}
	}
	m.mu.Lock()
	m.definitions = valid
	m.mu.Unlock()
	m.signal()
	return err
}

func (m *Manager) signal() {
	select {
	case m.changed <- struct{}{}:
	default:
	}
}

// Run starts and stops workers until ctx ends, and returns when all have stopped. Call it once.
func (m *Manager) Run(ctx context.Context, deps Deps) {
	var running sync.WaitGroup
	defer running.Wait()
	for ctx.Err() == nil {
		m.place(ctx, deps, &running)
		select {
		case <-ctx.Done():
		case <-m.changed:
		}
	}
}

// place replaces a worker only after it has stopped.
func (m *Manager) place(ctx context.Context, deps Deps, running *sync.WaitGroup) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for name, w := range m.workers {
		if d := m.definitions[name]; d == nil || d.text != w.def.text {
			w.stop()
		}
	}
	for name, d := range m.definitions {
		if m.workers[name] != nil {
			continue
		}
		ctx, stop := context.WithCancel(ctx)
		w := &worker{Deps: deps, def: d, stop: stop, status: newStatus(m.logger, m.metrics, name)}
		m.workers[name] = w
		running.Go(func() {
			w.run(ctx)
			m.metrics.forget(name)
			m.mu.Lock()
			delete(m.workers, name)
			m.mu.Unlock()
			m.signal()
		})
	}
}

// Alarms names the tables that this node cannot write, and those that have not taken all values.
func (m *Manager) Alarms() (alarms []alarm.Alarm) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, w := range m.workers {
		alarms = append(alarms, w.status.alarms(time.Now())...)
	}
	alarm.Sort(alarms)
	return alarms
}
