package models

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/cluster/blob"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/features/feed"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/lib/background"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// Shards reaches the leaders of the shards. It is implemented by *route.Router.
type Shards interface {
	Readings(context.Context, store.Query) ([]store.Point, error)
	Devices(context.Context, machine.DeviceQuery) ([]machine.Device, error)
	Anomalies(context.Context, anomalies.Filter) ([]telemetry.Anomaly, error)
	PostFindings(context.Context, []telemetry.Anomaly) ([]anomalies.Outcome, error)
	PostQuietFindings(context.Context, []telemetry.Anomaly) ([]anomalies.Outcome, error)
}

// Feed is the stream of accepted readings. It is implemented by *consumers.Service.
type Feed interface {
	Led() []telemetry.ShardID
	Create(ctx context.Context, consumer string, from feed.Start) error
	Delete(ctx context.Context, consumer string) error
	Read(context.Context, feed.Query) (feed.Page, error)
	Commit(ctx context.Context, consumer string, cursor feed.Cursor) error
	Consumer(ctx context.Context, name string) (feed.Consumer, error)
}

// Settings has the documents of the models. It is implemented by *settings.Settings.
type Settings interface {
	Texts(ctx context.Context, kind string) map[string]string
	Change(ctx context.Context, kind, name string, edit func(old string) (string, error)) error
}

// Deps connect a Manager and a Service to their node.
type Deps struct {
	Settings Settings
	Files    *blob.Store
	Feed     Feed
	Shards   Shards
	Sensors  *sensor.Registry // may be nil
	// Publish has the contract of ingest.Pipeline.Publish.
	Publish func(*telemetry.Publish, func(telemetry.Result))
	// ShardCount does not block.
	ShardCount func() uint32
}

func (d *Deps) readFile(ctx context.Context, v *version) ([]byte, error) {
	r := d.Files.Open(ctx, v.ref())
	defer r.Close()
	file := make([]byte, v.Size)
	if _, err := io.ReadFull(io.NewSectionReader(r, 0, v.Size), file); err != nil {
		return nil, fmt.Errorf("read the file of version %d: %w", v.Version, err)
	}
	return file, nil
}

// Manager runs the assigned models on one node.
type Manager struct {
	logger   *slog.Logger
	metrics  *metrics
	want     func([]blob.Ref)
	assigned atomic.Pointer[[]string]
	changed  chan struct{}
	cores    chan struct{} // a semaphore for all models

	mu      sync.Mutex
	workers map[string]*worker
}

// NewManager returns a Manager without models. They arrive through the settings of [Manager.Kind], which tell want the files to keep.
func NewManager(logger *slog.Logger, reg prometheus.Registerer, want func([]blob.Ref)) *Manager {
	m := &Manager{
		logger: logger, metrics: newMetrics(reg), want: want, workers: map[string]*worker{},
		changed: make(chan struct{}, 1), cores: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/4)),
	}
	m.assigned.Store(new([]string))
	return m
}

// Kind returns the kind of settings that defines the models.
func (m *Manager) Kind() settings.Kind {
	return settings.Kind{Name: Kind, Max: modelsMax, BytesMax: documentBytesMax, Check: check, Use: m.use}
}

func (m *Manager) use(texts map[string]string) error {
	m.want(FilesOf(texts))
	docs, err := parseAll(texts)
	var assigned []string
	for _, d := range docs {
		if len(d.Assignments) > 0 {
			assigned = append(assigned, d.name)
		}
	}
	m.assigned.Store(&assigned)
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
func (m *Manager) Run(ctx context.Context, deps *Deps) {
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
func (m *Manager) place(ctx context.Context, deps *Deps, running *sync.WaitGroup) {
	assigned := *m.assigned.Load()
	m.mu.Lock()
	defer m.mu.Unlock()
	for name, w := range m.workers {
		if !slices.Contains(assigned, name) {
			w.stop()
		}
	}
	for _, name := range assigned {
		if m.workers[name] != nil {
			continue
		}
		own, stop := context.WithCancel(ctx)
		w := newWorker(m, deps, name, stop)
		m.workers[name] = w
		running.Go(func() {
			w.run(own)
			w.sweep(ctx) // its last batch may have opened anomalies after the model was unassigned
			m.metrics.forget(name)
			m.mu.Lock()
			delete(m.workers, name)
			m.mu.Unlock()
			m.signal()
		})
	}
}

// compute runs f on one of the cores that models may use. f must yield.
func (m *Manager) compute(ctx context.Context, model string, f func(*background.Work)) error {
	select {
	case m.cores <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { <-m.cores }()
	start := time.Now()
	f(background.Steady())
	m.metrics.busy.WithLabelValues(model).Add(time.Since(start).Seconds())
	return ctx.Err()
}

func (m *Manager) running() []*worker {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Values(m.workers))
}

// Alarms names the models that keep failing or alerting on this node.
func (m *Manager) Alarms() (alarms []alarm.Alarm) {
	for _, w := range m.running() {
		if text := w.status.alarm(time.Now()); text != "" {
			alarms = append(alarms, alarm.New(alarm.ModelFailing, "model/"+w.status.model, text))
		}
		if advice := w.status.snapshot().Staleness.Advice(); advice != "" {
			alarms = append(alarms, alarm.New(alarm.ModelStale, "model/"+w.name, fmt.Sprintf("model %s is %s", w.name, advice)))
		}
	}
	alarm.Sort(alarms)
	return alarms
}
