package clock

import (
	"testing"
	"time"
)

// world is a cluster's clocks: by how much each is wrong. The first is that of the Follower.
type world struct {
	t      *testing.T
	clock  Clock
	follow *Follower
	now    time.Time
	off    []time.Duration
}

func newWorld(t *testing.T, off ...time.Duration) *world {
	w := &world{t: t, now: time.Now(), off: off}
	w.follow = Follow(&w.clock, time.Time{})
	return w
}

// step lets time pass and the Follower look at the clocks that it can hear.
func (w *world) step(d time.Duration, heard ...int) State {
	w.now = w.now.Add(d)
	w.clock.Set(w.off[0])
	var rs []Reading
	for _, i := range heard {
		rs = append(rs, Reading{Micros: w.now.Add(w.off[i]).UnixMicro(), At: w.now, Error: time.Millisecond})
	}
	return w.follow.Step(w.now, 0, len(w.off), rs)
}

// shows wants the time to be wrong by off.
func (w *world) shows(off time.Duration, what string) {
	w.t.Helper()
	got := time.Duration(w.clock.Micros(w.now)-w.now.UnixMicro()) * time.Microsecond
	if d := got - off; d < -2*slack || d > 2*slack {
		w.t.Errorf("%s: the time is wrong by %v, want %v", what, got, off)
	}
}

const year = 365 * 24 * time.Hour

func TestClockThatJumpsDoesNotMoveTheTime(t *testing.T) {
	for name, off := range map[string]time.Duration{"ahead": year, "behind": -15 * time.Minute, "unset": -56 * year} {
		w := newWorld(t, 0, 0, 0)
		w.step(time.Second, 1, 2)
		w.clock.Set(off) // between two steps
		w.now = w.now.Add(300 * time.Millisecond)
		w.shows(0, name+", before anybody has looked")
		w.off[0] = off
		if s := w.step(time.Second, 1, 2); !s.Wrong || s.Split || s.Offset.Round(time.Second) != off || s.Moved != 0 {
			t.Errorf("%s: %+v, want it wrong by %v", name, s, off)
		}
		w.shows(0, name)
		w.step(time.Second) // nobody is heard of
		w.shows(0, name+", cut off")
		w.off[0] = 0
		if s := w.step(time.Second, 1, 2); s.Wrong || s.Offset != 0 {
			t.Errorf("%s and right again: %+v", name, s)
		}
	}
}

func TestNodeThatStartsWithAWrongClockTakesTheOthersTime(t *testing.T) {
	w := newWorld(t, -year, 0, 0)
	w.step(0)
	w.shows(-year, "before the others are known")
	if s := w.step(time.Second, 1, 2); !s.Wrong || s.Moved.Round(time.Minute) != year {
		t.Errorf("%+v", s)
	}
	w.shows(0, "with the others")
	if at := w.clock.Stepped(); !at.Equal(w.now) {
		t.Errorf("stepped at %v, want %v", at, w.now)
	}
}

// TestMachinesWithoutBattery start in 1970, until one of them has heard the time.
func TestMachinesWithoutBattery(t *testing.T) {
	const down = time.Hour
	w := newWorld(t, -56*year, -56*year, -56*year)
	w.follow = Follow(&w.clock, w.now.Add(-down))
	for range 20 {
		if s := w.step(time.Second, 1, 2); !s.Unset || !s.Wrong || s.Sure {
			t.Fatalf("%+v", s)
		}
	}
	w.shows(-down-time.Second, "from when the node ran last")
	w.off[2] = 0
	w.step(time.Second, 1, 2)
	w.shows(0, "one of them is set")
	w.off[0] = 0
	if s := w.step(time.Second, 1, 2); s.Wrong || s.Unset {
		t.Errorf("the own one is set: %+v", s)
	}
}

func TestLoneMachineWithoutBattery(t *testing.T) {
	const down = time.Hour
	w := newWorld(t, -56*year)
	w.follow = Follow(&w.clock, w.now.Add(-down))
	for range 20 {
		w.step(time.Second)
	}
	w.shows(-down-time.Second, "from when the node ran last")
	w.off[0] = 0
	if s := w.step(time.Second); s.Wrong || s.Unset {
		t.Errorf("%+v", s)
	}
	w.shows(0, "as soon as it is set")
}

// TestTwoClocksThatDiffer: nobody knows which is right, so the time goes on as it was.
func TestTwoClocksThatDiffer(t *testing.T) {
	w := newWorld(t, 0, 0, 0)
	w.step(time.Second, 1, 2)
	w.off[1] = time.Hour // and node 2 is down
	if s := w.step(time.Second, 1); !s.Split || s.Wrong || s.Offset.Round(time.Second) != -time.Hour {
		t.Errorf("the other jumps: %+v", s)
	}
	w.shows(0, "the other jumps")
	w.off[0], w.off[1] = -time.Hour, 0
	if s := w.step(time.Second, 1); !s.Split || !s.Wrong {
		t.Errorf("the own one jumps: %+v", s)
	}
	w.shows(0, "the own one jumps")
}

func TestMajorityIsFollowedWhereverItGoes(t *testing.T) {
	w := newWorld(t, 0, 0, 0)
	w.step(time.Second, 1, 2)
	w.off[1], w.off[2] = time.Hour, time.Hour
	if s := w.step(time.Second, 1, 2); !s.Wrong || s.Split {
		t.Errorf("%+v", s)
	}
	w.shows(time.Hour, "two of three are an hour ahead")
	w.off[1] = 0
	w.step(time.Second, 1, 2)
	w.shows(0, "one of them is right again")
}

// TestSmearedLeapSecondIsNoAlarm: some machines spread it over a day, others step.
func TestSmearedLeapSecondIsNoAlarm(t *testing.T) {
	w := newWorld(t, 0, 3*time.Millisecond, -8*time.Millisecond)
	for off := time.Duration(0); off <= time.Second; off += 10 * time.Millisecond {
		w.off[0] = off
		if s := w.step(time.Second, 1, 2); s.Wrong || s.Split || s.Moved != 0 {
			t.Fatalf("%v ahead: %+v", off, s)
		}
		w.shows(off, "the machine's own clock is read")
	}
}

func TestLoneNodeBelievesItsClockAfterAWhile(t *testing.T) {
	w := newWorld(t, 0)
	w.step(0)
	w.off[0] = year
	w.step(500 * time.Millisecond)
	w.shows(0, "for half a second")
	w.off[0] = 0
	w.step(time.Second)
	w.off[0] = year
	for range 10 {
		w.step(time.Second)
		w.shows(0, "for some seconds")
	}
	if s := w.step(time.Second); s.Wrong || s.Moved.Round(time.Second) != year {
		t.Errorf("%+v", s)
	}
	w.shows(year, "for good")
}

// TestSuspendedMachineWakesWithTheRightTime: its monotonic clock has stood still, and what it
// knows of the others is from before.
func TestSuspendedMachineWakesWithTheRightTime(t *testing.T) {
	const slept = 5 * time.Hour
	w := newWorld(t, 0, 0, 0)
	w.step(time.Second, 1, 2)
	before := []Reading{{Micros: w.now.UnixMicro(), At: w.now}, {Micros: w.now.UnixMicro(), At: w.now}}
	w.clock.Set(slept) // the machine's clock went on, by the battery
	w.now = w.now.Add(time.Second)
	if s := w.follow.Step(w.now, slept, 3, before); s.Wrong || s.Moved.Round(time.Second) != slept {
		t.Errorf("%+v", s)
	}
	w.shows(slept, "after the sleep")
	w.now = w.now.Add(500 * time.Millisecond)
	buffered := Reading{Micros: before[0].Micros, At: w.now.Add(-100 * time.Millisecond)} // it came while the machine slept
	if s := w.follow.Step(w.now, 0, 3, append(before[:1:1], buffered)); s.Wrong || s.Moved != 0 {
		t.Errorf("a moment later: %+v", s)
	}
	w.shows(slept, "a moment later")
}

func TestMachineThatRunsHasNotSlept(t *testing.T) {
	if s := NewSleep().Since(); s != 0 {
		t.Errorf("slept %v", s)
	}
}
