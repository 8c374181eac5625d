package connectors

import (
	"fmt"
	"math"
	"time"

	"github.com/eclipse/paho.golang/packets"
)

// gapWatch finds the messages that Mosquitto drops from a full queue. MQTT does not report them, but they use up packet IDs.
type gapWatch struct {
	last    uint16
	run     int // of consecutive IDs
	missing int
}

// sequentialRun consecutive IDs show that a broker counts them up. It is below the smallest default queue of Mosquitto.
const sequentialRun = 64

func (g *gapWatch) note(w *worker, p *packets.Publish) {
	skipped := (int(p.PacketID) - int(g.last) - 1 + math.MaxUint16) % math.MaxUint16 // IDs wrap from 65535 to 1
	g.last = p.PacketID
	switch {
	case skipped == 0:
		g.run++
	case g.run < sequentialRun || p.PacketID == 1 || p.Duplicate: // other brokers reuse free IDs
		g.run = 0
	default:
		g.missing += skipped
		w.lost(fmt.Sprintf("the other broker skipped at least %d packet IDs, as Mosquitto does when it drops messages: raise its max_queued_messages", g.missing))
	}
}

// windowWatch finds a broker that waits for acknowledgements: without a pause, it keeps reaching the same number of messages in flight.
type windowWatch struct {
	commits int
	peak    int
	atPeak  int // commits
}

const (
	// Of watchedCommits, stalledCommits at the peak are too many for a coincidence.
	watchedCommits = 200
	stalledCommits = 40
	// windowMin excludes a few devices that publish in step.
	windowMin = 10
)

func (v *windowWatch) note(w *worker, acknowledged, waiting int) {
	inFlight := acknowledged + waiting
	v.commits++
	switch {
	case inFlight == 0:
		*v = windowWatch{}
	case inFlight > v.peak:
		v.peak = inFlight
		v.atPeak = 1
	case inFlight == v.peak:
		v.atPeak++
	}
	if v.commits < watchedCommits {
		return
	}
	if v.atPeak >= stalledCommits && v.peak >= windowMin && v.peak < mqttWindow {
		w.noticeOn("window", fmt.Sprintf("the other broker has only %d messages in flight, which limits the rate: "+
			"raise mqtt.max_inflight in EMQX, or max_inflight_messages in Mosquitto", v.peak))
	}
	*v = windowWatch{}
}

// takeoverWatch finds another client with the source's ID. The two then take turns, and each gets a part of the messages.
// Only the goroutine that runs the sessions of the worker uses it.
type takeoverWatch struct {
	first, last time.Time
	closed      int
}

const (
	// A failover also lets two nodes take turns, but for less than takeoverTime.
	takeoverTime = 15 * time.Second
	takeoversMin = 5
	// takeoverPause without a closed connection ends a series. It exceeds the backoff of the other client.
	takeoverPause = 2 * backoffMax
)

// note counts an established connection that the broker has closed.
func (t *takeoverWatch) note(w *worker, now time.Time) {
	if now.Sub(t.last) > takeoverPause {
		*t = takeoverWatch{first: now}
	}
	t.last = now
	t.closed++
	if t.closed >= takeoversMin && now.Sub(t.first) >= takeoverTime {
		w.lost(fmt.Sprintf("the other broker keeps closing the connection, as it does if another cluster or client uses the ID %s "+
			"and takes a part of the messages: stop that one, or give it another --group", w.def.group()))
		*t = takeoverWatch{first: now, last: now}
	}
}
