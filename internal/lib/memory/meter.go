package memory

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/sluice-iot/sluice/internal/lib/tick"
)

// Level is the severity of a node's memory use. Its numbers are the values of sluice_memory_level.
type Level int

// The levels.
const (
	OK Level = iota
	Alarm
	RefuseFleet
	RefuseQueues
)

// AlarmPercent is the share of the memory limit at which a node raises an alarm.
const AlarmPercent = 65

// levelPercent is the share of the limit at which each level begins. The rest is for garbage, snapshots and requests.
var levelPercent = [...]int64{Alarm: AlarmPercent, RefuseFleet: 70, RefuseQueues: 78}

var consequences = [...]string{
	Alarm:        "new devices and series will soon be refused",
	RefuseFleet:  "refusing new devices, series, durable sessions and retained topics",
	RefuseQueues: "refusing new devices, series and queue growth, so offline and slow subscribers miss telemetry",
}

const (
	hysteresisPercent = 3
	sampleEvery       = 250 * time.Millisecond
	// The shards are surveyed every surveyEvery, or less often so that it takes a hundredth of the time.
	surveyEvery      = time.Second
	surveyRestFactor = 100
	// While the level stays raised, collections are forced every collectEvery,
	// plus a second for each collectBytes in use: about 2% of a core.
	collectEvery = 2 * time.Second
	collectBytes = 128 << 20
)

// Node is the subject of a Meter. Its methods may wait for the locks of shards.
type Node interface {
	// Growth returns the bytes that the replicas have charged to their budgets, and the number of replicas.
	Growth() (charged int64, replicas int)
	// AddUsage is called only while much of the memory is in use.
	AddUsage(*Usage)
}

// Meter follows the memory of one node. Its methods are safe for concurrent use, and only Run blocks.
type Meter struct {
	logger    *slog.Logger
	limit     int64
	state     atomic.Pointer[state]
	consumers atomic.Pointer[string]

	// Owned by Run.
	estimate  estimator
	replicas  int
	collected time.Time // when a collection was last observed
	survey    survey
	surveyDue time.Time
}

type state struct {
	level Level
	used  int64
	room  Room
	at    time.Time // when the measurement began

	quotas [len(quotaKinds)]Quota
	survey survey
}

// New returns a Meter for a limit in bytes. With a limit of 0, it never raises an alarm.
func New(logger *slog.Logger, reg prometheus.Registerer, limit int64) *Meter {
	m := &Meter{logger: logger, limit: limit}
	m.state.Store(&state{room: Ample})
	m.consumers.Store(new(""))
	gauge := func(name, help string, value func() int64) {
		opts := prometheus.GaugeOpts{Name: "sluice_memory_" + name, Help: help}
		promauto.With(reg).NewGaugeFunc(opts, func() float64 { return float64(value()) })
	}
	gauge("limit_bytes", "Lowest of node.memory_mib, GOMEMLIMIT, the cgroup limit and physical memory; 0 if unknown.",
		func() int64 { return limit })
	gauge("used_bytes", "Memory in use, excluding garbage and allocations that last less than five seconds.",
		func() int64 { return m.state.Load().used })
	gauge("level", "0: normal; 1: alarm; 2: new devices and series are refused; 3: queue growth is refused, too.",
		func() int64 { return int64(m.Level()) })
	return m
}

// Level returns the current level.
func (m *Meter) Level() Level { return m.state.Load().level }

// Used returns the memory in use and the limit, in bytes. The limit is 0 if it is unknown.
func (m *Meter) Used() (used, limit int64) { return m.state.Load().used, m.limit }

// Share returns the memory in use, relative to the amount at which new devices are refused. It is 0 without a limit.
func (m *Meter) Share() float64 {
	if m.limit == 0 {
		return 0
	}
	return float64(m.state.Load().used) / float64(m.limit/100*levelPercent[RefuseFleet])
}

// Room returns the current room for each replica, and when it was measured.
func (m *Meter) Room() (Room, time.Time) {
	s := m.state.Load()
	return s.room, s.at
}

// Alarm returns the node's alarm, or "".
func (m *Meter) Alarm() string {
	s := m.state.Load()
	if s.level == OK {
		return ""
	}
	return fmt.Sprintf("its memory is %d%% full (%d of %d MiB): %s; %s: delete unneeded devices or sessions, or add memory or nodes",
		100*s.used/m.limit, s.used>>20, m.limit>>20, consequences[s.level], *m.consumers.Load())
}

// Run measures until ctx ends.
func (m *Meter) Run(ctx context.Context, node Node) {
	ticker := tick.New(sampleEvery)
	defer ticker.Stop()
	for {
		next := m.measure(node)
		m.examine(node, next)
		m.publish(next)
		select {
		case <-ctx.Done():
			return
		case <-ticker.Next():
		}
	}
}

// examine surveys the shards if that is due, and adds the quotas to the next state.
func (m *Meter) examine(node Node, next *state) {
	if m.limit == 0 {
		return
	}
	began := time.Now()
	switch {
	case next.used < m.limit/100*surveyFromPercent:
		m.survey = survey{}
		m.surveyDue = time.Time{}
	case next.level != OK && next.level != m.Level(), !began.Before(m.surveyDue):
		var usage Usage
		node.AddUsage(&usage)
		m.consumers.Store(new(usage.describe(next.used)))
		m.survey = newSurvey(&usage, next.used)
		m.surveyDue = began.Add(max(surveyEvery, surveyRestFactor*time.Since(began)))
	}
	next.survey = m.survey
	next.quotas = m.quotas(next.used, max(1, m.replicas))
}

// measure returns the next state. It collects garbage first if an outdated estimate would matter.
func (m *Meter) measure(node Node) *state {
	replicas := m.replicas
	next := m.observe(node)
	stale := time.Since(m.collected) >= collectEvery+time.Duration(next.used/collectBytes)*time.Second
	switch {
	case m.replicas != replicas && next.room != Ample:
		m.estimate.window = nil // a restored snapshot is no passing peak
	case next.level > m.Level(), (next.level != OK || m.state.Load().anyClosed()) && stale:
	default:
		return next
	}
	runtime.GC()
	replicas = m.replicas
	next = m.observe(node)
	if m.replicas != replicas { // the collection may have missed a replica
		m.replicas = replicas
		next.at = m.state.Load().at
	}
	return next
}

func (m *Meter) observe(node Node) *state {
	began := time.Now()
	charged, replicas := node.Growth()
	observed := readSample(charged)
	if observed.cycles != m.estimate.last.cycles {
		m.collected = began
	}
	m.replicas = replicas
	next := m.evaluate(m.estimate.add(observed), replicas)
	next.at = began
	return next
}

func (m *Meter) publish(next *state) {
	switch previous := m.state.Swap(next); {
	case next.level > previous.level:
		m.logger.Warn("memory is near its limit", "bytes", next.used, "limit", m.limit, "reason", *m.consumers.Load())
	case next.level == OK && previous.level != OK:
		m.logger.Info("memory use is normal again", "bytes", next.used, "limit", m.limit)
	}
}

// evaluate returns the state that follows the current one.
func (m *Meter) evaluate(used int64, replicas int) *state {
	next := &state{used: used, room: Ample}
	if m.limit == 0 {
		return next
	}
	percent := m.limit / 100
	for level := Alarm; level <= RefuseQueues; level++ {
		from := levelPercent[level]
		if level <= m.Level() {
			from -= hysteresisPercent
		}
		if used >= from*percent {
			next.level = level
		}
	}
	until := func(level Level) int64 {
		if next.level >= level {
			return 0
		}
		return (levelPercent[level]+1)*percent - used // slightly beyond the level, which would otherwise never be reached
	}
	if until(RefuseFleet) < ampleBytes {
		next.room = shareOf(until(RefuseFleet), until(RefuseQueues), max(1, replicas))
	}
	return next
}

// shareOf divides free memory among the replicas. It grants half at a time, because buffers and caches grow with the state.
// Devices spread evenly over the shards, but one subscriber's queue is in a single shard, so queues get larger shares.
func shareOf(fleet, queues int64, replicas int) Room {
	return Ample.Min(Room{
		Fleet:  fleet / 2 / int64(replicas),
		Queues: int64(float64(queues) / 2 / math.Sqrt(float64(replicas))),
	})
}
