package aggregate

import (
	"cmp"
	"math"
	"slices"

	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/shard/query/interpret"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/telemetry"
)

// held is the reading that is in force.
type held struct {
	known bool
	since int64 // the time before it has been credited
	until int64 // the reading expires then
	text  *telemetry.Key
	value float64

	// A text does not replace the last number.
	hasNumber   bool
	numberUntil int64

	shares []float64 // within a piece of a rollup: see sharesOf
}

// event is a reading of a sensor that has marked readings. key is nil for a good number.
type event struct {
	time, received int64
	key            *telemetry.Key
	value          float64
	piece          *scan.Summary // replaces value
}

func markedKey(name string) *telemetry.Key {
	if !telemetry.IsMarked(name) {
		return nil
	}
	return new(telemetry.ParseKey(name))
}

// holdAll follows the series of a slice that belong to the sensor.
func (s *series) holdAll(list []scan.Series) {
	e := s.e
	e.events = e.events[:0]
	for n := range list {
		in := &list[n]
		key := markedKey(in.Name)
		for i, hi := in.Within(0, len(in.Times), e.From, e.To); i < hi; i++ {
			if len(list) == 1 && len(in.Summaries) == 0 {
				s.hold(in.Times[i], key, in.Values[i])
			} else {
				e.events = append(e.events, event{in.Times[i], in.Received[i], key, in.Values[i], nil})
			}
		}
		for i := range in.Summaries {
			for _, p := range in.Summaries[i].Pieces() {
				if p.LastTime >= e.From && p.FirstTime < e.To {
					e.events = append(e.events, event{time: p.FirstTime, received: p.LastTime, key: key, piece: &p})
				}
			}
		}
	}
	slices.SortStableFunc(e.events, func(a, b event) int {
		return cmp.Or(cmp.Compare(a.time, b.time), cmp.Compare(a.received, b.received))
	})
	for _, x := range e.events {
		if x.piece != nil {
			s.holdPiece(x.piece, x.key)
		} else {
			s.hold(x.time, x.key, x.value)
		}
	}
}

// effect treats a good text as no reading, unless the query asks for states.
func (s *series) effect(key *telemetry.Key, value float64) interpret.Effect {
	if key != nil && key.Status == telemetry.StatusGood && !s.e.states {
		return interpret.Keeps
	}
	return interpret.EffectOf(s.declared, key, value)
}

// hold puts a reading in force. After a bad one, the value is unknown.
func (s *series) hold(time int64, key *telemetry.Key, value float64) {
	e, h := s.e, &s.held
	effect := s.effect(key, value)
	switch {
	case effect == interpret.Keeps || e.device.err != nil:
		return
	case time < s.rolledUntil:
		s.warnLate(time)
		return
	case e.inFuture(time) && s.declared.Type != sensor.Planned:
		s.elapse(e.end(h.since))
	default:
		s.noteSilence(time)
		s.rhythm.add(time, key, value)
		s.elapse(time)
	}
	expired := key != nil && key.Text == store.ExpiredText
	if expired && time >= e.From {
		e.fail(refuse("the texts of %q at %s have expired: select a later time range; rollups keep the texts of a sensor "+
			"that is declared as a state", s.sensor, formatTime(time)))
	}
	if expired || effect == interpret.Ends {
		if key != nil && key.IsAbsent() && !key.IsEnded() && h.known {
			s.assumeHold(time, "had no value", "unknown time and not as an unchanged value: declare its type, or ignore_null,")
		}
		*h = held{}
		return
	}
	h.known, h.text = true, key
	h.since, h.until = max(time, e.From), s.retired
	if s.maxHold > 0 {
		h.until = min(h.until, time+s.maxHold)
	}
	if key == nil {
		h.hasNumber, h.value, h.numberUntil = true, value, h.until
	} else if time >= e.From {
		s.at(time) // a text gives its bucket a row, even if it lasts no time
	}
}

// elapse credits the time up to end to the reading in force, in every bucket that it spans.
func (s *series) elapse(end int64) {
	e, h := s.e, &s.held
	for end = min(end, h.until); h.known && h.since < end && e.device.err == nil; {
		c := s.at(h.since)
		next := min(end, s.to)
		if h.hasNumber && h.since < h.numberUntil {
			elapsed := float64(min(next, h.numberUntil) - h.since)
			c.area += h.value * elapsed
			c.numberTime += elapsed
		}
		elapsed := float64(next - h.since)
		c.stateTime += elapsed
		for i := 0; e.states && i < len(e.Funcs); i++ {
			if h.shares != nil {
				c.lists.matched[i] += math.Round(elapsed * h.shares[i])
			} else if f := &e.Funcs[i]; functions[f.kind].timesState && f.state.matches(h.text, h.value) {
				c.lists.matched[i] += elapsed
			}
		}
		h.since = next
	}
}
