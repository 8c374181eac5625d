package clock

import (
	"slices"
	"time"
)

const (
	// Bound is how far clocks may be apart before anything is done about it. It is above a
	// leap second, which some machines smear over a day while others step, and below what any
	// rule about times notices.
	Bound = 2 * time.Second

	// fresh is for how long a reading of another node's clock counts: ten pings.
	fresh = 5 * time.Second

	// slack is by how much round trips on a busy machine may blur the others' clocks.
	slack = 100 * time.Millisecond

	// aloneAfter is how long a machine's clock has to show another time before a node without
	// others believes it: one that is wrong for a moment changes nothing.
	aloneAfter = 10 * time.Second

	// awake is how long after a suspension answers may still be from before it.
	awake = time.Second

	// unset is 1990, in microseconds: a clock that shows an earlier time has not been set. Machines
	// without a battery start in 1970 or 1980.
	unset = 631_152_000 * 1_000_000
)

// Reading is what the clock of another node showed.
type Reading struct {
	Micros int64         // what it showed; 0: the node is an older one, which does not say
	At     time.Time     // when, by the monotonic clock here: the middle of the round trip
	Error  time.Duration // half of the round trip
}

// State is how the machine's clock stands to the others.
type State struct {
	// Offset is by how much the machine's clock is ahead of the time that the node keeps. If that is
	// the same although the clocks are Split, of the other clock that differs most. Negative: behind.
	Offset time.Duration
	Wrong  bool          // it is off by more than Bound or Unset, and not read
	Unset  bool          // it shows a time long past, as without a battery
	Sure   bool          // every node tells its clock, and the majority agrees
	Quorum bool          // a majority of the members, which are several, agrees
	Split  bool          // clocks differ by more than Bound, and no majority agrees on a time
	Moved  time.Duration // by how much this step has moved the time, 0 unless by more than Bound
}

// Follower keeps a Clock at the time that the majority of the cluster's machines show. It
// belongs to one goroutine.
type Follower struct {
	clock *Clock
	state State
	last  int64     // a time that has passed for certain
	guess bool      // the time is only that one, and what has passed since the start
	doubt time.Time // since when the clock of a machine without others has shown another time
	woke  time.Time // from a suspension
}

// Follow returns a Follower of c; nil is the clock of the process. last is when the node is known
// to have run: where the time begins if nobody knows it.
func Follow(c *Clock, last time.Time) *Follower {
	return &Follower{clock: c.self(), last: last.UnixMicro()}
}

// Step takes the readings of the others, one each, and settles on a time. members is how many
// nodes the cluster has, this one included. slept is how long the machine has stood still since
// the last step without its monotonic clock noticing.
//
// The time is the machine's own while that is within Bound of the median, and otherwise the
// median. Without a majority of the members, or if those that are heard of disagree and there
// is no middle one, the time goes on from what was settled last.
func (f *Follower) Step(now time.Time, slept time.Duration, members int, others []Reading) State {
	if slept > 0 {
		f.woke = now
	}
	shown, a := f.clock.Machine(now), f.clock.held.Load()
	if a == nil {
		f.guess = shown < unset
		a = &anchor{at: now, micros: shown}
		if f.guess {
			a.micros = max(shown, f.last)
		}
	}
	was, since := a.timeAt(now), a.since
	held, votes := was+slept.Microseconds(), f.votes(now, others)
	var next int64
	if members <= 1 && len(votes) == 0 {
		next = f.alone(now, shown, held)
	} else {
		next = f.middle(shown, held, members, votes)
	}
	f.state.Moved = 0
	if !near(next, was, Bound) {
		f.state.Moved, since = time.Duration(next-was)*time.Microsecond, now
	}
	if !f.state.Wrong {
		next = shown
	}
	f.clock.held.Store(&anchor{at: now, micros: next, own: !f.state.Wrong, sure: f.state.Sure, since: since})
	return f.state
}

// votes is what the others' clocks show now, in order. What was heard before a suspension, or has
// waited in a socket meanwhile, says nothing.
func (f *Follower) votes(now time.Time, others []Reading) (out []int64) {
	for _, r := range others {
		age := now.Sub(r.At)
		if r.Micros >= unset && age < fresh && r.Error <= Bound/4 && (f.woke.IsZero() || r.At.Sub(f.woke) > awake) {
			out = append(out, r.Micros+age.Microseconds())
		}
	}
	slices.Sort(out)
	return out
}

// middle is the time between the clocks of the lower and of the upper half that is next to
// held.
func (f *Follower) middle(shown, held int64, members int, votes []int64) int64 {
	f.state.Split, f.state.Sure, f.state.Quorum = false, false, false
	if len(votes) == 0 && f.guess && shown >= unset {
		f.guess = false // the first clock that knows the time
		held = shown
	}
	all := slices.Clone(votes)
	if shown >= unset {
		all = append(all, shown)
		slices.Sort(all)
	}
	if len(all) == 0 || 2*len(all) <= members && !f.guess {
		f.judge(shown, held)
		return held // not known
	}
	f.guess = false
	low, high := all[(len(all)-1)/2], all[len(all)/2]
	agree := 0
	for _, v := range all {
		if near(v, low, Bound) && near(v, high, Bound) {
			agree++
		}
	}
	f.state.Quorum = 2*agree > members
	f.state.Sure = f.state.Quorum && len(all) == members
	f.state.Split = 2*agree <= len(all)
	next := min(max(held, low-slack.Microseconds()), high+slack.Microseconds())
	f.judge(shown, next)
	if f.state.Split && !f.state.Wrong {
		for _, v := range votes {
			if off := time.Duration(shown-v) * time.Microsecond; off.Abs() > f.state.Offset.Abs() {
				f.state.Offset = off
			}
		}
	}
	return next
}

// alone is the time of a node that can ask nobody.
func (f *Follower) alone(now time.Time, shown, held int64) int64 {
	f.state.Split, f.state.Quorum = false, false
	f.judge(shown, held)
	f.state.Sure = !f.state.Wrong
	switch {
	case f.state.Sure || shown < unset:
		f.doubt = time.Time{}
		return held
	case f.doubt.IsZero():
		f.doubt = now
	}
	if now.Sub(f.doubt) < aloneAfter && !f.guess {
		return held
	}
	f.doubt, f.guess = time.Time{}, false
	f.state.Offset, f.state.Wrong, f.state.Sure = 0, false, true
	return shown
}

// judge decides whether the machine's clock is read. One that is not has to come nearer than
// one that is, so that nothing flaps.
func (f *Follower) judge(shown, next int64) {
	limit := Bound
	if f.state.Wrong {
		limit /= 2
	}
	f.state.Offset = time.Duration(shown-next) * time.Microsecond
	f.state.Unset = shown < unset
	f.state.Wrong = f.state.Unset || !near(shown, next, limit)
}

// Sleep tells when the machine has been suspended. It belongs to one goroutine.
type Sleep struct{ known time.Duration }

// NewSleep returns a Sleep that knows of everything before.
func NewSleep() *Sleep { return &Sleep{known: suspended()} }

// Since is for how long the machine was suspended since the last call that said so; 0 for less
// than Bound, which may be the time between two looks at a clock.
func (s *Sleep) Since() time.Duration {
	slept := suspended() - s.known
	if slept < Bound {
		return 0
	}
	s.known += slept
	return slept
}
