package monitor

import (
	"fmt"
	"log/slog"
	"maps"
	"math"
	"slices"
	"sync/atomic"

	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/telemetry"
)

// tickInterval is the resolution of timers in microseconds, as in the cluster. It bounds the disk writes that Due causes.
const tickInterval = 5_000_000

// Monitor is an edge.Processor. Only Problems is safe for concurrent use.
type Monitor struct {
	logger   *slog.Logger
	host     *host
	due      int64 // of the earliest timer, or math.MaxInt64
	noted    int   // the number of the host's problems when they were last published
	problems atomic.Pointer[[]string]
}

// New returns a Monitor with the default configuration. It flags no message until it has Analytics.
func New(logger *slog.Logger) *Monitor {
	m := &Monitor{logger: logger, host: newHost()}
	m.problems.Store(new([]string))
	m.host.configure(DefaultConfig(), edgeproto.Analytics{})
	m.schedule()
	return m
}

// Configure changes the settings, which the caller must not modify afterwards. It fails only for an invalid Config: work
// that the agent cannot do is left to the cluster, and named by Problems.
func (m *Monitor) Configure(cfg Config, a edgeproto.Analytics) error {
	if errs := cfg.Validate(); len(errs) > 0 {
		return fmt.Errorf("processing.%s %s", errs[0].Path, errs[0].Message)
	}
	m.host.configure(cfg, a)
	m.schedule()
	m.publishProblems()
	return nil
}

// Process implements edge.Processor.
func (m *Monitor) Process(now int64, epoch uint32, messages []edgeproto.Message, out edge.Output) {
	h := m.host
	if now-2*tickInterval > max(m.due, h.Now) { // no tick came: the queue was full, so devices could not publish
		h.Since = now
	}
	h.setClock(now, epoch)
	h.takeInventory()
	h.flush(out)
	for i := range messages {
		h.process(&messages[i], out)
	}
	if m.schedule(); h.Now >= m.due {
		at := h.next()
		h.anomalies.Tick(at, h.Since)
		h.rules.Tick(at, h.Since)
		h.collect(nil)
		h.flush(out)
		m.schedule()
	}
	if h.reducer.Full() {
		h.problems[problemNotReduced] = true
	}
	if len(h.problems) != m.noted {
		m.publishProblems()
	}
}

func (m *Monitor) schedule() {
	h := m.host
	m.due = min(h.anomalies.NextDue(h.Since), h.rules.NextDue(h.Now, h.Since))
}

// Due implements edge.Processor.
func (m *Monitor) Due() int64 {
	switch h := m.host; {
	case len(h.Outbox) > 0 || h.inventoryDue():
		return 1
	case m.due > math.MaxInt64-tickInterval:
		return 0
	default:
		return (max(m.due-1, h.Now)/tickInterval + 1) * tickInterval
	}
}

// Problems names the work that is left to the cluster against the configuration.
func (m *Monitor) Problems() []string { return slices.Clone(*m.problems.Load()) }

func (m *Monitor) publishProblems() {
	h := m.host
	problems := slices.Sorted(maps.Keys(h.problems))
	if h.unusable != nil && h.Config.Monitor {
		problems = append(problems, fmt.Sprintf("processing: no local alerts, because the cluster's settings are unusable: %v", h.unusable))
	}
	for _, p := range problems {
		if p != problemNoAnalytics && !slices.Contains(*m.problems.Load(), p) {
			m.logger.Warn("processing is limited", "reason", p)
		}
	}
	m.noted = len(h.problems)
	m.problems.Store(&problems)
}

func (h *host) process(m *edgeproto.Message, out edge.Output) {
	m.Monitored = false
	imported := m.Backfill == telemetry.BackfillQuiet
	if !h.Config.Monitor && !imported {
		h.reducer.Add(m, false, nil, out)
		return
	}
	dev, ok := h.admit(m)
	if !ok {
		h.flush(out)
		out.Message(m)
		return
	}
	marks := h.apply(dev, m, h.date(dev, m))
	h.collect(m)
	derived := h.runModels(dev, m, marks)
	h.flush(out)
	if imported || marks == nil || !h.responsible() { // the detectors learn from it, but the cluster raises its alerts
		out.Message(m)
	} else {
		m.Monitored = true
		h.reducer.Add(m, h.open[m.Device] > 0, func(i int) bool { return !marks[i].Stored() }, out)
	}
	for i := range derived {
		h.reducer.Add(&derived[i], h.open[m.Device] > 0, nil, out)
	}
}
