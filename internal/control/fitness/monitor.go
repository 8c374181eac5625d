package fitness

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/sluice-iot/sluice/cluster/mux"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/lib/tick"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// frameProbe is a bulk kind, so that a probe waits like a block of telemetry.
	frameProbe = mux.KindApplication + 16
	// paddingBytes test the throughput of a link that has become idle. They exceed a jumbo frame.
	paddingBytes = 16 << 10
	// confirmAfter hides the verdicts that arise while the reports about one event arrive.
	confirmAfter = 2 * second
	// cutOffLasts bridges the time from the first report that reaches a node to its verdict, in which it would pass a balancer's check.
	cutOffLasts = 2 * confirmAfter
)

// Transport is implemented by *mux.Mux.
type Transport interface {
	Handle(kind mux.Kind, h mux.Handler)
	Go(peer string, kind mux.Kind, group uint32, body []byte, done func([]byte, error))
	Answers(peer string) bool
}

// Conditions are the state of the local node and its view of the cluster.
type Conditions struct {
	Members       []Member // including this node, by ID
	Override      Override
	SpreadClients bool
	Clients       int
	Sync          time.Duration // of the log's latest or current sync
	Syncs         uint64        // since the start
	Saturated     bool          // the node has no spare CPU time
}

// Node is the local node. Its methods are called from Run only, and must not wait for other nodes.
type Node interface {
	Conditions() Conditions
	// Shed disconnects up to so many clients, and returns their number.
	Shed(clients int) int
}

// Monitor keeps the verdict of one node. All nodes are fit until it runs. It is safe for concurrent use.
type Monitor struct {
	logger    *slog.Logger
	self      telemetry.NodeID
	process   uint64
	transport Transport
	verdicts  prometheus.Counter
	shed      *prometheus.CounterVec
	cutOff    atomic.Bool
	overload  atomic.Bool
	outcome   atomic.Pointer[outcome]

	mu      sync.Mutex
	report  []byte           // the latest of this node
	results map[string]probe // of the current round, by peer
	pending map[string]bool  // peers with a probe under way

	// Only Run uses the remaining fields.
	observer       *observer
	previous       Conditions
	syncAge        int // rounds since the log last made progress
	cutOffFor      int // remaining rounds
	candidate      Verdict
	confirmed      int // rounds for which candidate has not changed
	unfitConfirmed int // the same for its unfit nodes
	evacuation     evacuation
	spreader       spreader
}

// outcome is the verdict in force.
type outcome struct {
	verdict Verdict
	unfit   map[string]bool // by peer
	alarms  []alarm.Alarm
}

// New returns a monitor that does not run yet.
func New(logger *slog.Logger, reg prometheus.Registerer, self telemetry.NodeID, transport Transport) *Monitor {
	metrics := promauto.With(reg)
	m := &Monitor{
		logger: logger, self: self, process: rand.Uint64(), transport: transport,
		results: map[string]probe{}, pending: map[string]bool{}, observer: newObserver(),
		verdicts: metrics.NewCounter(prometheus.CounterOpts{
			Name: "sluice_fitness_verdicts_total", Help: "Times that this node has found a node unfit.",
		}),
		shed: metrics.NewCounterVec(prometheus.CounterOpts{
			Name: "sluice_fitness_clients_shed_total", Help: "Clients disconnected because this node is unfit, or to spread them.",
		}, []string{"reason"}),
	}
	m.outcome.Store(&outcome{})
	metrics.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "sluice_fitness_grade", Help: "0 if this node is fit, 1 if it avoids leading because of a broken link, 2 if it is unfit.",
	}, func() float64 { return float64(m.Grade()) })
	return m
}

// Grade returns the verdict on this node.
func (m *Monitor) Grade() Grade { return m.outcome.Load().verdict[m.self] }

// Unfit reports whether a peer is unfit. It may be this node.
func (m *Monitor) Unfit(peer string) bool { return m.outcome.Load().unfit[peer] }

// CutOff reports whether this node's connections carry too little for it even to learn of a verdict.
func (m *Monitor) CutOff() bool { return m.cutOff.Load() }

// Overloaded reports whether this node has no spare CPU time while the syncs of its peers are late too. Moving leaders would then only add load.
func (m *Monitor) Overloaded() bool { return m.overload.Load() }

// Alarms returns the alarms about all nodes.
func (m *Monitor) Alarms() []alarm.Alarm { return m.outcome.Load().alarms }

// Run probes and judges until ctx ends.
func (m *Monitor) Run(ctx context.Context, node Node) {
	m.transport.Handle(frameProbe, m.respond)
	defer m.transport.Handle(frameProbe, nil)
	defer m.outcome.Store(&outcome{})
	ticker := tick.New(interval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.Next():
			m.step(node)
		}
	}
}

func (m *Monitor) step(node Node) {
	c := node.Conditions()
	own := m.observer.observe(m.collect(c))
	m.updateCutOff()
	m.overload.Store(m.observer.overloaded(c.Saturated))
	own.Process = m.process
	own.Clients = c.Clients
	e := &Evidence{Self: m.self, Members: c.Members, Reports: m.observer.reports(), Override: c.Override}
	e.Reports[m.self] = own
	m.decide(e)
	own.Withdrawn = m.Grade() == Unfit
	m.probeAll(c.Members, own.encode())

	if m.evacuation.due(own.Withdrawn) && c.Clients > 0 {
		m.shed.WithLabelValues("unfit").Add(float64(node.Shed(c.Clients)))
	}
	if surplus := m.spreader.step(e, m.candidate, c.SpreadClients); surplus > 0 {
		m.shed.WithLabelValues("spread").Add(float64(node.Shed(surplus)))
	}
}

func (m *Monitor) updateCutOff() {
	m.cutOffFor = max(0, m.cutOffFor-1)
	if m.observer.cutOff() {
		m.cutOffFor = cutOffLasts
	}
	m.cutOff.Store(m.cutOffFor > 0)
}

// collect takes the results of the round that ends.
func (m *Monitor) collect(c Conditions) sample {
	m.syncAge++
	if c.Syncs != m.previous.Syncs || c.Sync != m.previous.Sync {
		m.syncAge = 0
	}
	m.previous = c
	s := sample{
		probes:    map[telemetry.NodeID]probe{},
		sync:      c.Sync,
		syncing:   time.Duration(m.syncAge)*interval <= c.Sync,
		saturated: c.Saturated,
	}
	m.mu.Lock()
	results := m.results
	m.results = map[string]probe{}
	m.mu.Unlock()
	for _, member := range c.Members {
		if member.ID != m.self {
			result := results[member.Peer]
			result.alive = m.transport.Answers(member.Peer)
			s.probes[member.ID] = result
		}
	}
	return s
}

// decide puts a verdict in force once it is stable.
func (m *Monitor) decide(e *Evidence) {
	v := Judge(e)
	if v[m.self] == Unfit && !e.mayWithdraw() {
		clear(v)
	}
	if !m.confirm(v) {
		return
	}
	next := &outcome{verdict: v, unfit: map[string]bool{}, alarms: e.alarms(v)}
	for _, member := range e.Members {
		was := m.outcome.Load().verdict[member.ID] == Unfit
		is := v[member.ID] == Unfit
		next.unfit[member.Peer] = is
		switch {
		case is && !was:
			m.verdicts.Inc()
			m.logger.Warn("node is unfit", "member", member.ID, "cause", e.reasons(member.ID, v, e.suspicions()))
		case was && !is:
			m.logger.Info("node is no longer unfit", "member", member.ID)
		}
	}
	m.outcome.Store(next)
}

// confirm counts a round, and reports whether its verdict takes effect. A change of the unfit nodes does not wait for stable
// followers, because a link that keeps reconnecting alternates between slow and broken.
func (m *Monitor) confirm(v Verdict) bool {
	m.confirmed++
	m.unfitConfirmed++
	if !maps.Equal(v, m.candidate) {
		m.confirmed = 0
	}
	if !v.sameUnfit(m.candidate) {
		m.unfitConfirmed = 0
	}
	m.candidate = v
	if v.sameUnfit(m.outcome.Load().verdict) {
		return m.confirmed >= confirmAfter
	}
	return m.unfitConfirmed >= confirmAfter
}

func (m *Monitor) probeAll(members []Member, report []byte) {
	m.mu.Lock()
	m.report = report
	m.mu.Unlock()
	for _, member := range members {
		switch {
		case member.ID == m.self:
		case m.Unfit(member.Peer) && m.observer.seemsRecovered(member.ID): // no quorum depends on this link
			m.probe(member.Peer, slices.Concat(report, make([]byte, paddingBytes)))
		default:
			m.probe(member.Peer, report)
		}
	}
}

// probe keeps one request per peer under way, so that a single pause yields a single slow sample.
func (m *Monitor) probe(peer string, request []byte) {
	m.mu.Lock()
	busy := m.pending[peer]
	m.pending[peer] = true
	m.mu.Unlock()
	if busy {
		return
	}
	sent := time.Now()
	m.transport.Go(peer, frameProbe, 0, request, func(response []byte, err error) {
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.pending, peer)
		if err == nil || errors.Is(err, mux.ErrNoHandler) {
			report, _ := decodeReport(response) // nil exempts the peer
			m.results[peer] = probe{roundTrip: max(1, time.Since(sent)), report: report}
		}
	})
}

// respond implements mux.Handler. It repeats the padding, because a link may be impaired in one direction.
func (m *Monitor) respond(from string, _ uint32, request []byte, reply func([]byte, error)) {
	report, _ := decodeReport(request) // nil exempts the peer
	m.mu.Lock()
	m.results[from] = probe{roundTrip: m.results[from].roundTrip, report: report}
	response := m.report
	m.mu.Unlock()
	if len(request) > paddingBytes {
		response = slices.Concat(response, make([]byte, paddingBytes))
	}
	reply(response, nil)
}
