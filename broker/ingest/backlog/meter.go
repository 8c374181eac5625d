package backlog

import (
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/sluice-iot/sluice/api/v1/fill"
)

// Shares of the budget where a level begins and where it ends.
const (
	alarmFrom, alarmBelow   = 0.80, 0.78
	refuseFrom, refuseBelow = 0.90, 0.88
)

// Config of a Meter.
type Config struct {
	// BytesMax is how much disk the log may take; 0 is what the file system has.
	BytesMax int64
	// Window is over which the growth is taken; at least a few flush intervals,
	// which let the backlog rise and fall.
	Window time.Duration
}

// Validate returns every problem of the configuration.
func (c *Config) Validate() error {
	var errs []error
	if c.BytesMax < 0 {
		errs = append(errs, fmt.Errorf("bytes_max is %d: use a positive number, or 0 for all available space", c.BytesMax))
	}
	if c.Window <= 0 {
		errs = append(errs, fmt.Errorf("window is %v: use a positive duration, a minute for example", c.Window))
	}
	return errors.Join(errs...)
}

// Sample is what is known at one moment.
type Sample struct {
	Log      int64  // bytes of disk that the log takes, prepared files left out
	Free     int64  // bytes that the file system would still give; < 0: not known
	Waiting  int64  // bytes of log whose rows the store does not hold
	Messages uint64 // that wait
}

// Meter follows one node. All methods may be called from any goroutine.
type Meter struct {
	cfg Config
	m   *metrics

	refusing atomic.Bool // what state says

	mu    sync.Mutex
	past  []point // of the last Window, oldest first
	state fill.State
}

type point struct {
	at      time.Time
	waiting int64
}

// New returns a Meter that knows nothing yet and lets everything pass.
func New(reg prometheus.Registerer, cfg Config) (*Meter, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("backlog: %w", err)
	}
	return &Meter{cfg: cfg, m: newMetrics(reg), state: fill.State{Level: fill.OK, HoursLeft: -1}}, nil
}

// State is what the latest Step returned.
func (m *Meter) State() fill.State {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state
}

// Refusing reports whether what is new should be refused.
func (m *Meter) Refusing() bool { return m.refusing.Load() }

// Step takes one more sample in.
func (m *Meter) Step(now time.Time, s Sample) fill.State {
	m.mu.Lock()
	defer m.mu.Unlock()
	next := fill.State{Used: s.Log, Budget: m.budget(s), Waiting: s.Waiting, Messages: s.Messages, Rate: m.growth(now, s.Waiting), HoursLeft: -1}
	next.Level = level(m.state.Level, next.Share(), next.Budget > 0)
	if next.Rate > 0 && next.Budget > 0 {
		left := max(0, refuseFrom*float64(next.Budget)-float64(next.Used))
		next.HoursLeft = left / next.Rate / time.Hour.Seconds()
	}
	m.state = next
	m.refusing.Store(next.Level == fill.Refuse)
	m.m.set(&next)
	return next
}

func (m *Meter) budget(s Sample) int64 {
	if s.Free < 0 {
		return m.cfg.BytesMax
	}
	all := s.Log + s.Free
	if m.cfg.BytesMax > 0 {
		return min(m.cfg.BytesMax, all)
	}
	return all
}

// growth is in bytes per second over the window, 0 before half of it has passed.
func (m *Meter) growth(now time.Time, waiting int64) float64 {
	m.past = append(m.past, point{now, waiting})
	for len(m.past) > 2 && now.Sub(m.past[1].at) >= m.cfg.Window {
		m.past = m.past[1:]
	}
	first := m.past[0]
	d := now.Sub(first.at)
	if d < m.cfg.Window/2 {
		return 0
	}
	return math.Max(0, float64(waiting-first.waiting)/d.Seconds())
}

func level(now fill.Level, share float64, known bool) fill.Level {
	switch {
	case !known:
		return fill.OK
	case share >= refuseFrom, now == fill.Refuse && share >= refuseBelow:
		return fill.Refuse
	case share >= alarmFrom, now != fill.OK && share >= alarmBelow:
		return fill.Alarm
	}
	return fill.OK
}

type metrics struct{ used, budget, waiting, messages, left, refusing prometheus.Gauge }

func newMetrics(reg prometheus.Registerer) *metrics {
	f := promauto.With(reg)
	gauge := func(name, help string) prometheus.Gauge {
		return f.NewGauge(prometheus.GaugeOpts{Name: "sluice_backlog_" + name, Help: help})
	}
	return &metrics{
		used:     gauge("log_bytes", "Disk space used by the log, excluding preallocated files."),
		budget:   gauge("budget_bytes", "Disk space the log may use: wal.max_mib, or the space available on the file system."),
		waiting:  gauge("waiting_bytes", "Size of the log entries on this node that are not yet flushed to the store."),
		messages: gauge("waiting_messages", "Messages not yet flushed to the store, in the shards led by this node."),
		left:     gauge("left_seconds", "Time until telemetry is rejected at the current growth rate; +Inf if the backlog is not growing."),
		refusing: gauge("refusing", "1 while telemetry is rejected because the log uses 90 % of its budget."),
	}
}

func (m *metrics) set(s *fill.State) {
	m.used.Set(float64(s.Used))
	m.budget.Set(float64(s.Budget))
	m.waiting.Set(float64(s.Waiting))
	m.messages.Set(float64(s.Messages))
	left := math.Inf(1)
	if s.HoursLeft >= 0 {
		left = s.HoursLeft * time.Hour.Seconds()
	}
	m.left.Set(left)
	refusing := 0.0
	if s.Level == fill.Refuse {
		refusing = 1
	}
	m.refusing.Set(refusing)
}
