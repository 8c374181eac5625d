package broker

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

// A connection that sends as fast as it is acknowledged fills every queue between the broker and the disks, and nothing
// can pass it there. So while quiet clients publish, busy connections get only the first part of each period, and the
// queues are empty for the rest. Periods follow the wall clock, so that all nodes rest together. See DESIGN.md.

const (
	// yieldPeriod divides no usual reporting interval, so a device with a timer meets all parts of the period.
	yieldPeriod = 173 * time.Millisecond
	// The first probePeriods of every cyclePeriods have rests even if these seem unnecessary, to measure their effect.
	probePeriods = 8
	cyclePeriods = 64

	// A connection is busy once it has exceeded busyBytesPerSecond by busyAfter's worth. A publish counts with its overhead.
	busyBytesPerSecond = 1 << 20
	busyAfter          = 500 * time.Millisecond
	// staysBusy is how long a connection stays busy after it has slowed down, and a node after its last busy publish.
	staysBusy = time.Second
	// backlogBytes must be open on a busy connection before it rests. A steady stream has less, and would only gain latency.
	backlogBytes = 64 << 10
	// yieldFlightBytes bounds what a busy connection has in flight, so that the queues drain within yieldDrain of its turn.
	yieldFlightBytes = 192 << 10
	yieldDrain       = 10 * time.Millisecond

	// A publish is quiet if its connection has nothing else in flight, and is less than quietBytes ahead of busyBytesPerSecond.
	quietBytes = 16 << 10
	// quietFor is how long after a quiet publish the next one is expected.
	quietFor = 15 * time.Second

	// harmFactor is the slowdown of quiet publishes above which rests continue.
	harmFactor = 2
	// harmSamples is the length of the moving averages, and half of it are needed for a verdict.
	harmSamples = 16

	askPeersEvery = 500 * time.Millisecond
	// askPeersTimeout allows for a peer that the backlog has overloaded, whose answer matters most.
	askPeersTimeout = 2 * time.Second
)

// Contention says how the quiet clients of a node fare beside busy ones.
type Contention int32

// The degrees of contention, in rising order.
const (
	NoQuietClients Contention = iota
	QuietUnharmed             // they are about as fast as during rests
	QuietHarmed               // or one was slow, and the effect of rests is not measured yet
)

// sendRate is the recent telemetry of one connection. conn.mu guards it. Times count from the start of the broker.
type sendRate struct {
	paidUntil time.Duration // when busyBytesPerSecond would have carried everything so far
	restUntil time.Duration // 0 from the first publish after a rest
	passed    time.Duration // when a publish last passed in a turn; 0 once nothing is in flight
	drain     time.Duration // from then until nothing was in flight, after the last turn
	held      time.Duration // when a publish was last kept waiting, see waitLocked
	flight    int64
	latest    atomic.Int64 // see telemetry.Publish.Latest
	stream    telemetry.Stream
}

func (c *conn) rateLocked() *sendRate {
	if c.in.rate == nil {
		c.in.rate = &sendRate{}
	}
	return c.in.rate
}

func carryTime(bytes int64) time.Duration {
	return time.Duration(bytes) * time.Second / busyBytesPerSecond
}

// yielding is what a node knows of its busy and quiet clients. Times count from the start of the broker.
type yielding struct {
	busyUntil  atomic.Int64 // while this node or a peer has a busy connection
	quietUntil atomic.Int64
	slowUntil  atomic.Int64 // after a slow quiet publish
	measured   atomic.Bool
	unharmed   atomic.Bool
	peers      atomic.Int32 // a Contention
	askedUntil atomic.Int64 // math.MaxInt64 while the peers are being asked

	mu         sync.Mutex
	open, calm logMean // latencies of quiet publishes that arrived in a turn of the busy connections, and late in a rest
}

// logMean is a moving geometric mean, which an outlier moves about as little as a median.
type logMean struct {
	samples int
	log     float64
}

func (m *logMean) add(d time.Duration) {
	m.samples = min(m.samples+1, harmSamples)
	m.log += (math.Log(float64(max(d, 1))) - m.log) / float64(m.samples)
}

// noteBusy forgets the quiet clients of an earlier busy time.
func (y *yielding) noteBusy(now, length time.Duration) {
	until := time.Duration(y.busyUntil.Load())
	y.busyUntil.Store(int64(max(until, now+length)))
	if until < now {
		y.quietUntil.Store(0)
		y.peers.Store(int32(NoQuietClients))
	}
}

func (y *yielding) local(now time.Duration) Contention {
	switch {
	case time.Duration(y.quietUntil.Load()) <= now:
		return NoQuietClients
	case y.unharmed.Load(), !y.measured.Load() && time.Duration(y.slowUntil.Load()) <= now:
		return QuietUnharmed
	}
	return QuietHarmed
}

// phaseOf returns the time since the start of the period, and whether that period is a probe.
func phaseOf(t time.Time) (phase time.Duration, probe bool) {
	since := time.Duration(t.UnixNano())
	return since % yieldPeriod, since/yieldPeriod%cyclePeriods < probePeriods
}

// observe takes the latency of a quiet publish.
func (y *yielding) observe(arrived time.Time, took, turn time.Duration) {
	phase, probe := phaseOf(arrived)
	if !probe {
		return
	}
	y.mu.Lock()
	defer y.mu.Unlock()
	switch {
	case phase < turn:
		y.open.add(took)
	case phase > (turn+yieldPeriod)/2:
		y.calm.add(took)
	}
	y.measured.Store(min(y.open.samples, y.calm.samples) >= harmSamples/2)
	y.unharmed.Store(y.measured.Load() && y.open.log-y.calm.log < math.Log(harmFactor))
}

// turn is the part of a period in which busy connections may send.
func (b *Broker) turn() time.Duration { return time.Duration(b.cfg.BusyShare * float64(yieldPeriod)) }

// yieldFlightMax grows with the latency budget, during which publishes are in flight without filling any queue.
func (b *Broker) yieldFlightMax() int64 {
	return yieldFlightBytes * int64(1+b.cfg.LatencyBudget/yieldDrain)
}

// slowAfter is the latency from which a single quiet publish counts as harmed.
func (b *Broker) slowAfter() time.Duration { return harmFactor * (b.cfg.LatencyBudget + yieldDrain) }

// Contention answers a peer that has a busy connection.
func (b *Broker) Contention() Contention {
	now := b.elapsed()
	b.yielding.noteBusy(now, askPeersTimeout+askPeersEvery) // until the next request, if another peer delays that
	return b.yielding.local(now)
}

// askPeers renews their contention in the background, because a busy connection also fills the queues of other nodes.
// The caller's connection keeps the broker running.
func (b *Broker) askPeers(now time.Duration) {
	y := &b.yielding
	until := y.askedUntil.Load()
	if b.cfg.PeerContention == nil || time.Duration(until) > now || !y.askedUntil.CompareAndSwap(until, math.MaxInt64) {
		return
	}
	b.running.Go(func() {
		ctx, cancel := context.WithTimeout(b.requests.ctx, askPeersTimeout)
		defer cancel()
		y.peers.Store(int32(b.cfg.PeerContention(ctx)))
		y.askedUntil.Store(int64(now + askPeersEvery))
	})
}

// yieldsLocked reports whether telemetry has to wait for the sake of quiet clients, and arranges for another attempt.
func (c *conn) yieldsLocked(p *publish) bool {
	r, b := c.in.rate, c.b
	if r == nil || p.answerOnly || p.forwardOnly || p.hasBudget || c.isLeavingLocked() || b.cfg.BusyShare >= 1 {
		return false
	}
	now := p.at.Sub(b.started) // spares most publishes a look at the clock
	if r.paidUntil-now < busyAfter {
		return false
	}
	now = b.elapsed()
	if now < r.restUntil {
		c.waitLocked(r.restUntil - now)
		return true
	}
	if r.paidUntil-now < busyAfter || r.flight+c.in.waitingBytes+p.bytes <= backlogBytes {
		return false
	}
	b.yielding.noteBusy(now, staysBusy)
	b.askPeers(now)
	phase, probe := phaseOf(time.Now())
	contention := max(b.yielding.local(now), Contention(b.yielding.peers.Load()))
	if contention == NoQuietClients || contention == QuietUnharmed && !probe {
		return false
	}
	// The last publish of a turn should be committed within it. The first one passes however late the timer was.
	if turn := b.turn(); r.restUntil != 0 || phase < max(turn-r.drain, turn/4) {
		if r.flight > 0 && r.flight+p.bytes > b.yieldFlightMax() {
			return true // a result starts the pump
		}
		r.restUntil = 0
		r.passed = now
		return false
	}
	r.restUntil = now + yieldPeriod - phase
	b.metrics.yielded.Add((yieldPeriod - phase).Seconds())
	c.waitLocked(yieldPeriod - phase)
	return true
}

// sentLocked counts telemetry that is handed over.
func (c *conn) sentLocked(p *publish) {
	r, now := c.rateLocked(), p.at.Sub(c.b.started)
	r.paidUntil = max(r.paidUntil, now) + carryTime(p.bytes)
	if r.paidUntil-now > busyAfter+staysBusy {
		r.paidUntil = min(r.paidUntil, c.b.elapsed()+busyAfter+staysBusy)
	}
	y := &c.b.yielding
	p.quiet = p.QoS > 0 && r.flight == 0 && r.paidUntil-now < carryTime(quietBytes) && time.Duration(y.busyUntil.Load()) > now
	if p.quiet {
		y.quietUntil.Store(int64(now + quietFor))
	}
	r.flight += p.bytes
	p.Latest = &r.latest
	p.Stream = &r.stream
}

// answeredLocked takes note of the result of telemetry.
func (c *conn) answeredLocked(p *publish) {
	r := c.rateLocked()
	r.flight -= p.bytes
	if r.flight == 0 && r.passed != 0 {
		r.drain = c.b.elapsed() - r.passed
		r.passed = 0
	}
	if p.quiet {
		took := time.Since(p.at)
		if took > c.b.slowAfter() {
			c.b.yielding.slowUntil.Store(int64(c.b.elapsed() + quietFor))
		}
		c.b.yielding.observe(p.at, took, c.b.turn())
	}
}
