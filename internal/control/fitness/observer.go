package fitness

import (
	"maps"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// A link is slow if slowProbes in the window exceed both the floor and slowFactor times the reference. The reference
	// is a higher quantile, so that equal distributions practically never differ that much.
	slowProbes    = 5
	referenceRank = 3
	slowFactor    = 4
	slowFloor     = 100 * time.Millisecond
	// saturatedFloor applies on a machine without spare CPU time, which measures poorly and can take over little.
	saturatedFloor = 300 * time.Millisecond
	// slowSyncs is the number of rounds in the window that make a disk slow, at half the floor of a link.
	slowSyncs = 12
	// lateSync is the duration from which the syncs of the peers indicate a general overload.
	lateSync = 50 * time.Millisecond

	outage    = 2 * time.Second
	downAfter = int(outage / interval)
	// brokenAfter exceeds the differences between the times at which nodes notice a failure or a return.
	brokenAfter = 4 * second
	// queuedRounds exceeds the time from the return of a peer to its first response.
	queuedRounds = 3
	// stalledAfter without a byte, a connection has missed two pings.
	stalledAfter = second
	// deadAfter without a sign of life, a peer is left to the alarm node_down.
	deadAfter = 30 * second
	// reportLife bridges the gaps between reports on a congested link.
	reportLife = 20 * second

	// A peer flaps at flappingStalls within a minute. An outage counts as two stalls.
	flappingStalls = 4
)

// probe is the outcome of one round for one peer.
type probe struct {
	roundTrip time.Duration // 0 if no response has arrived in this round
	report    *Report       // received in this round, or nil
	alive     bool          // other bytes of the peer arrive
}

// sample is the input of one round.
type sample struct {
	probes    map[telemetry.NodeID]probe // for every peer
	sync      time.Duration              // of the latest or current sync
	syncing   bool                       // that sync belongs to this round
	saturated bool
}

// peer is the history of one link.
type peer struct {
	record
	roundTrips window
	waits      window // also has the rounds without a response
	report     *Report
	reportAge  int
	known      int   // rounds since the first report of the peer's process
	silent     int   // rounds since the latest response
	witnessed  int   // consecutive silent rounds in which another node reached the peer
	queued     int   // rounds of the current outage in which other traffic arrived
	unseen     int   // rounds since any sign of life
	quiet      int   // rounds since this node received any byte of the peer
	reopened   bool  // in the current outage, bytes have arrived again after a pause
	stalls     []int // their rounds
}

// observer derives the findings of one node from its samples.
type observer struct {
	round int
	peers map[telemetry.NodeID]*peer

	disk        record
	syncs       window
	latestSyncs window // repeats the latest sync while the log is idle
}

func newObserver() *observer { return &observer{peers: map[telemetry.NodeID]*peer{}} }

// observe completes a round.
func (o *observer) observe(s sample) *Report {
	o.round++
	o.addProbes(s.probes)
	limits := limits{floor: slowFloor, saturated: s.saturated}
	if s.saturated {
		limits.floor = saturatedFloor
	}
	var usual, worst []time.Duration
	for _, p := range o.peers {
		usual = append(usual, p.waits.largest(referenceRank))
		worst = append(worst, p.waits.largest(1))
	}
	limits.usual = o.ofMajority(usual)
	limits.worst = o.ofMajority(worst)

	o.examineDisk(s, limits.floor/2)
	r := &Report{Sync: o.latestSyncs.largest(referenceRank), Disk: o.disk.Finding, Links: map[telemetry.NodeID]Link{}}
	for id, p := range o.peers {
		o.examineLink(id, s.probes[id], limits)
		if link := p.link(); link != (Link{}) {
			r.Links[id] = link
		}
	}
	return r
}

func (o *observer) addProbes(probes map[telemetry.NodeID]probe) {
	maps.DeleteFunc(o.peers, func(id telemetry.NodeID, _ *peer) bool {
		_, member := probes[id]
		return !member
	})
	// A node that is cut off keeps the latest reports, which may be all that tells it that it is unfit.
	connected := o.reachesMajority()
	for id, result := range probes {
		if o.peers[id] == nil {
			o.peers[id] = &peer{}
		}
		if connected {
			o.peers[id].reportAge++
		}
		o.peers[id].add(o.round, result)
	}
}

func (p *peer) add(round int, result probe) {
	responded := result.roundTrip > 0
	if responded || result.report != nil {
		if result.report == nil || p.report != nil && p.report.Process != result.report.Process {
			*p = peer{waits: p.waits} // a restart is no outage
		}
		p.report = result.report
		p.reportAge = 0
	}
	if p.report != nil {
		p.known++
	}
	p.silent++
	if responded {
		p.silent = 0
		p.queued = 0
	} else if result.alive && p.silent > downAfter {
		p.queued++
	}
	p.reopened = !responded && (p.reopened || result.alive && p.quiet >= downAfter)
	p.quiet++
	if responded || result.alive {
		p.quiet = 0
	}
	p.roundTrips.set(round, result.roundTrip)
	p.waits.set(round, max(result.roundTrip, p.silence()))
}

func (p *peer) silence() time.Duration { return time.Duration(p.silent) * interval }

// stalledAgain reports whether a connection has recently come back and then stalled before any response, as it does when large
// packets are dropped. Each attempt takes five seconds, so waiting for queuedRounds would take up to three of them.
func (p *peer) stalledAgain() bool {
	return p.reopened && p.quiet >= stalledAfter && p.quiet < windowRounds
}

func (p *peer) link() Link {
	switch {
	case p.unseen >= deadAfter:
		return Link{State: Down}
	case p.silent >= downAfter:
		return Link{Down, p.Finding}
	case p.known <= windowRounds:
		return Link{Exempt, p.Finding}
	}
	return Link{Up, p.Finding}
}

// limits are the delays against which links are compared in one round.
type limits struct {
	floor, usual, worst time.Duration
	saturated           bool
}

func (o *observer) examineLink(id telemetry.NodeID, result probe, l limits) {
	p := o.peers[id]
	p.witnessed++
	if p.silent == 0 || result.alive || !o.othersReach(id) {
		p.witnessed = 0
	}
	p.unseen++
	if p.silent == 0 || result.alive || p.witnessed > 0 {
		p.unseen = 0
	}
	delay := p.roundTrips.largest(slowProbes)
	congested := result.alive && p.queued >= queuedRounds
	if (congested || p.stalledAgain()) && p.silence() > 2*slowFactor*l.worst {
		delay = p.silence() // the only sample that a congested link yields, so it needs twice the margin
	}
	patience := int(2 * slowFactor * min(l.worst, outage) / interval) // overloaded nodes take long to reconnect
	settled := p.known > windowRounds
	switch {
	case p.witnessed >= max(brokenAfter, patience):
		p.raise(Finding{Cause: Broken})
	case settled && p.exceeds(delay, l.floor, l.usual):
		p.raise(Finding{Slow, delay, l.usual})
	case settled && p.flaps(o.round, result.roundTrip, l):
		p.raise(Finding{Cause: Flapping})
	case p.silent == 0:
		p.pass()
	}
}

// flaps counts a stall that the majority has not shared, and reports whether it is one too many.
func (p *peer) flaps(round int, roundTrip time.Duration, l limits) bool {
	p.stalls = slices.DeleteFunc(p.stalls, func(at int) bool { return round-at > minute })
	brief := roundTrip > interval && roundTrip < outage
	switch {
	case p.silent == downAfter && p.silence() > slowFactor*l.worst:
		p.stalls = append(p.stalls, round, round)
		return len(p.stalls) >= flappingStalls || p.recovery > 0
	case brief && !l.saturated && roundTrip > slowFactor*l.worst:
		p.stalls = append(p.stalls, round)
		return len(p.stalls) >= flappingStalls
	}
	return false
}

// othersReach reports whether a node with a steady link to this one gets responses from a peer.
func (o *observer) othersReach(id telemetry.NodeID) bool {
	for other, p := range o.peers {
		if other != id && p.report != nil && p.report.Links[id].State == Up && p.waits.largest(1) < outage {
			return true
		}
	}
	return false
}

func (o *observer) peerSyncs() (syncs []time.Duration) {
	for _, r := range o.reports() {
		syncs = append(syncs, r.Sync)
	}
	return syncs
}

// overloaded implements Monitor.Overloaded.
func (o *observer) overloaded(saturated bool) bool {
	syncs := o.peerSyncs()
	return saturated && len(syncs) > 0 && o.ofMajority(syncs) >= lateSync
}

func (o *observer) examineDisk(s sample, floor time.Duration) {
	o.latestSyncs.set(o.round, s.sync)
	o.syncs.set(o.round, 0)
	if s.syncing {
		o.syncs.set(o.round, s.sync)
	}
	others := o.peerSyncs()
	delay := o.syncs.largest(slowSyncs)
	if reference := o.ofMajority(others); len(others) > 0 && o.disk.exceeds(delay, floor, reference) {
		o.disk.raise(Finding{Slow, delay, reference})
	} else {
		o.disk.pass()
	}
}

// quorum is the number of peers that form a majority with this node.
func (o *observer) quorum() int { return (len(o.peers) + 1) / 2 }

// ofMajority returns the highest delay among the fastest quorum of peers. It sorts the delays.
func (o *observer) ofMajority(delays []time.Duration) time.Duration {
	if len(delays) == 0 {
		return 0
	}
	slices.Sort(delays)
	return delays[min(o.quorum(), len(delays))-1]
}

func (o *observer) reachesMajority() bool {
	reached := 0
	for _, p := range o.peers {
		if p.silent < downAfter {
			reached++
		}
	}
	return reached >= o.quorum()
}

// cutOff reports whether the connections to most nodes open but then carry nothing, as when large packets are dropped.
// The connections of an overloaded cluster keep carrying traffic.
func (o *observer) cutOff() bool {
	stalled := 0
	for _, p := range o.peers {
		opened := p.queued >= queuedRounds || p.stalledAgain()
		if opened && 2*p.queued < p.silent-downAfter && p.unseen < windowRounds {
			stalled++
		}
	}
	return 2*stalled > len(o.peers)+1
}

// reports returns the current reports of the peers.
func (o *observer) reports() map[telemetry.NodeID]*Report {
	out := map[telemetry.NodeID]*Report{}
	for id, p := range o.peers {
		if p.report != nil && p.reportAge <= reportLife {
			out[id] = p.report
		}
	}
	return out
}

// seemsRecovered reports whether a suspected peer has just responded quickly.
func (o *observer) seemsRecovered(id telemetry.NodeID) bool {
	p := o.peers[id]
	return p != nil && p.Cause != None && p.waits[o.round%windowRounds] < slowFloor
}
