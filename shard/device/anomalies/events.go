package anomalies

import (
	"slices"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

// Event is a change of an anomaly. Its ID is the same on every replica, so that
// emitting it twice is harmless.
type Event struct {
	ID         string // "<shard>-<log index>-<message in the entry>", "...-s<device>" for missing data, "...-w<n>" for a group
	Shard      telemetry.ShardID
	Index      uint64 // of the entry that changed the anomaly: with ID it names the event
	For        Audience
	Transition anomaly.Transition
	Anomaly    telemetry.Anomaly
}

// Audience is who hears of an event.
type Audience byte

// The audiences.
const (
	Streams     Audience = 1 << iota // event streams of all nodes
	Receivers                        // subscribers of MQTT, and the webhook
	Subscribers                      // only subscribers of MQTT
	everybody   = Streams | Receivers
)

// holdFor is how long receivers do not hear of an anomaly that may turn out to belong to a group, and
// nobody of a group whose parts may not all be known: devices that report once in ten seconds have all
// spoken by then. Microseconds.
const holdFor = 10 * 1_000_000

// held is an anomaly that somebody does not hear of yet.
type held struct {
	alert uint64
	until int64
}

func (s *State) hold(seq uint64, who Audience, until int64) {
	s.alerts.at(seq).waits = who
	s.held = append(s.held, held{seq, until})
}

// changed notes that an anomaly changed, and tells those who know of it.
func (s *State) changed(at device.At, a *alert, t anomaly.Transition) {
	s.changedFor(at, a, t, everybody)
}

func (s *State) changedFor(at device.At, a *alert, t anomaly.Transition, who Audience) {
	if a.quiet {
		who &^= Receivers
	}
	s.alerts.touch(a, at.Index)
	if !replaysWithoutChangeIndex(at.Level) || a.Source() != "" {
		s.newest = at.Index
	}
	s.tell(at, &a.Anomaly, t, a.audience(who&^a.waits))
}

func (s *State) tell(at device.At, a *telemetry.Anomaly, t anomaly.Transition, who Audience) {
	if who == 0 {
		return
	}
	e := Event{ID: a.ID, Shard: s.shard, Index: at.Index, For: who, Transition: t, Anomaly: *a}
	s.events = append(s.events, e)
	if who&Receivers != 0 {
		s.enqueue(e)
		if s.Observer != nil {
			s.Observer(at, a, t)
		}
	}
}

// release tells what was held for long enough.
func (s *State) release(at device.At) {
	s.held = slices.DeleteFunc(s.held, func(h held) bool {
		if h.until > at.Now {
			return false
		}
		a := s.alerts.at(h.alert)
		if a == nil {
			return true
		}
		who, heard := a.audience(a.waits), toldNothing
		a.waits = 0
		if i := slices.IndexFunc(s.groups, func(g group) bool { return g.alert == h.alert }); i >= 0 {
			g := &s.groups[i]
			devices, _, _ := g.sum()
			g.told, heard = max(1, devices), g.heard
		}
		if a.Wave != "" && !a.isSummary() {
			return true // its group is told
		}
		if heard == toldNothing {
			opening := a.Anomaly
			opening.Closed = 0
			s.tell(at, &opening, anomaly.Opened, who)
		}
		if a.Closed != 0 && heard != toldEnd {
			s.tell(at, &a.Anomaly, anomaly.Closed, who)
		}
		return true
	})
}

// TakeEvents returns the events of the entries applied since the last call.
func (s *State) TakeEvents() []Event {
	ev := s.events
	s.events = nil
	return ev
}

func (s *State) appendHeld(b []byte) []byte {
	b = wire.AppendUint(b, uint64(len(s.held)))
	for _, h := range s.held {
		who := Audience(0)
		if a := s.alerts.at(h.alert); a != nil {
			who = a.waits
		}
		b = append(wire.AppendInt(wire.AppendUint(b, h.alert), h.until), byte(who))
	}
	return b
}

func (s *State) decodeHeld(r *wire.Reader) {
	for range r.Count(3) {
		h, who := held{r.Uint(), r.Int()}, Audience(r.Byte())
		s.held = append(s.held, h)
		if a := s.alerts.at(h.alert); a != nil {
			a.waits = who
		}
	}
}
