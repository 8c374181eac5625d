package connectors

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/telemetry"
)

// placeInterval is how often a node checks which connectors it should run.
const placeInterval = 250 * time.Millisecond

// Deps connect a Manager to its node.
type Deps struct {
	Node telemetry.NodeID
	// Owns reports whether this node should run the connector with this key. It must not block.
	Owns func(key string) bool
	// Publish has the contract of ingest.Pipeline.Publish.
	Publish   func(*telemetry.Publish, func(telemetry.Result))
	Mapper    Mapper
	Feed      Feed
	Documents Documents
	// Cluster must not block.
	Cluster func() Cluster
	// Unread samples an MQTT message that no mapping covers. It must not block, and may be nil.
	Unread func(*telemetry.Publish)
}

// Manager runs the connectors that belong on one node.
type Manager struct {
	logger  *slog.Logger
	metrics *metrics
	deps    Deps
	changed chan struct{}

	mu          sync.Mutex
	definitions map[id]*definition
	workers     map[id]*worker
}

// NewManager returns a Manager without connectors. They arrive through the settings of [Manager.Kind].
func NewManager(logger *slog.Logger, reg prometheus.Registerer) *Manager {
	m := &Manager{logger: logger, changed: make(chan struct{}, 1), definitions: map[id]*definition{}, workers: map[id]*worker{}}
	m.metrics = newMetrics(reg, m.Reports)
	return m
}

// Kind returns the kind of settings that defines the connectors of a direction.
func (m *Manager) Kind(d v1.ConnectorDirection) settings.Kind {
	return settings.Kind{
		Name: kind(d), Max: connectorsMax, BytesMax: documentBytesMax, Renamable: true,
		Check: func(texts map[string]string, name string) error { return check(d, texts, name) },
		Use:   func(texts map[string]string) error { return m.use(d, texts) },
	}
}

// check also refuses two sources in one group, which would take records or the group's membership from each other.
func check(direction v1.ConnectorDirection, texts map[string]string, name string) error {
	d, err := parse(id{direction, name}, texts[name])
	if err == nil {
		err = d.checkPEM()
	}
	if err != nil || direction == v1.ConnectorSink {
		return err
	}
	for otherName, text := range texts {
		other, err := parse(id{direction, otherName}, text)
		if err == nil && otherName != name && other.group() == d.group() && d.sameTarget(other) {
			return fmt.Errorf("group %s is already used by %s: give each source its own", d.group(), other.id)
		}
	}
	return nil
}

func (m *Manager) use(direction v1.ConnectorDirection, texts map[string]string) error {
	var errs []error
	valid := map[id]*definition{}
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		if d, err := parse(id{direction, name}, texts[name]); err != nil {
			errs = append(errs, err)
		} else {
			valid[d.id] = d
		}
	}
	m.mu.Lock()
	maps.DeleteFunc(m.definitions, func(i id, _ *definition) bool { return i.direction == direction })
	maps.Copy(m.definitions, valid)
	m.mu.Unlock()
	select {
	case m.changed <- struct{}{}:
	default:
	}
	return errors.Join(errs...)
}

// Run starts and stops connectors until ctx ends, and returns when all have stopped. Call it once.
func (m *Manager) Run(ctx context.Context, deps Deps) {
	m.deps = deps
	var running sync.WaitGroup
	defer running.Wait()
	for {
		var tick <-chan time.Time
		if m.place(ctx, &running) {
			tick = time.After(placeInterval)
		}
		select {
		case <-ctx.Done():
			return
		case <-m.changed:
		case <-tick:
		}
	}
}

// place reports whether there are connectors to watch. A worker is replaced only after it has stopped.
func (m *Manager) place(ctx context.Context, running *sync.WaitGroup) bool {
	m.mu.Lock()
	wanted := maps.Clone(m.definitions)
	m.mu.Unlock()
	defined := len(wanted)
	maps.DeleteFunc(wanted, func(i id, _ *definition) bool { return !m.deps.Owns(i.String()) })

	m.mu.Lock()
	defer m.mu.Unlock()
	for i, w := range m.workers {
		if d := wanted[i]; d == nil || d.Updated != w.def.Updated {
			w.stop()
		}
		delete(wanted, i)
	}
	for i, d := range wanted {
		ctx, stop := context.WithCancel(ctx)
		w := newWorker(m.logger, m.metrics, d, &m.deps, stop)
		w.sharesStream = slices.ContainsFunc(slices.Collect(maps.Values(m.definitions)), d.collidesWith)
		m.workers[i] = w
		running.Go(func() {
			w.run(ctx)
			m.mu.Lock()
			defer m.mu.Unlock()
			delete(m.workers, i)
		})
	}
	return defined+len(m.workers) > 0
}

// Report is the status of a connector on one node.
type Report struct {
	Direction v1.ConnectorDirection `json:"direction"`
	Name      string                `json:"name"`
	Updated   v1.Time               `json:"updated"` // of the definition that runs
	Started   time.Time             `json:"started"`
	Status    v1.ConnectorStatus    `json:"status"`
}

func (m *Manager) running() []*worker {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Values(m.workers))
}

// Reports describes the connectors that run on this node.
func (m *Manager) Reports() (reports []Report) {
	for _, w := range m.running() {
		reports = append(reports, w.report())
	}
	return reports
}

// Alarms names the connectors on this node that keep failing, or that have lost records recently.
func (m *Manager) Alarms() (alarms []alarm.Alarm) {
	for _, w := range m.running() {
		alarms = append(alarms, w.alarms(time.Now())...)
	}
	alarm.Sort(alarms)
	return alarms
}
