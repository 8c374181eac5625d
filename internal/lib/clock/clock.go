package clock

import (
	"sync/atomic"
	"time"
)

// Env names the file that says how wrong the machine's clock is, in builds with
// the tag testclock or mutations.
const Env = "CLOCK_FILE"

// Clock is the wall clock of one node. It is safe for concurrent use; nil is that of the
// process.
type Clock struct {
	off  atomic.Int64
	held atomic.Pointer[anchor] // nil: the machine's clock counts, whatever it shows

	unconfirmed atomic.Pointer[unconfirmed] // nil once a majority has agreed, and in a process that is no node
}

// anchor is a time that a Follower has settled on.
type anchor struct {
	at     time.Time // by the monotonic clock
	micros int64     // what the time was then
	own    bool      // the machine's clock is near enough to be read
	sure   bool      // State.Sure
	since  time.Time // when it stepped last
}

// process is the clock of whoever has none of its own: a process has one, as it has one
// time.Now.
var process Clock

func (c *Clock) self() *Clock {
	if c == nil {
		return &process
	}
	return c
}

// Set makes the machine's clock wrong by off from now on.
func (c *Clock) Set(off time.Duration) { c.off.Store(int64(off)) }

// Machine is what the machine's clock showed at t, whatever the time was.
func (c *Clock) Machine(t time.Time) int64 {
	c = c.self()
	return t.UnixMicro() + (time.Duration(c.off.Load()) + machineOffset()).Microseconds()
}

// timeAt is what the time was at t.
func (a *anchor) timeAt(t time.Time) int64 { return a.micros + t.Sub(a.at).Microseconds() }

// Micros is the time at t, a reading of time.Now, in microseconds since 1970. Once a Follower
// runs, a machine's clock that jumps does not move it.
func (c *Clock) Micros(t time.Time) int64 {
	c = c.self()
	shown := c.Machine(t)
	a := c.held.Load()
	if a == nil {
		return shown
	}
	held := a.timeAt(t)
	if a.own && near(shown, held, Bound) {
		return shown
	}
	return held
}

// Wall is the same as a time that has no monotonic part.
func (c *Clock) Wall(t time.Time) time.Time {
	return t.Round(0).Add(time.Duration(c.Micros(t)-t.UnixMicro()) * time.Microsecond)
}

// Stepped is when the clock was last moved by more than Bound, by the monotonic clock; the
// zero time if it never was.
func (c *Clock) Stepped() time.Time {
	if a := c.self().held.Load(); a != nil {
		return a.since
	}
	return time.Time{}
}

// Sure reports whether every node of the cluster tells its clock and the majority agrees with the
// time, or a node without others has no reason to doubt it.
func (c *Clock) Sure() bool {
	a := c.self().held.Load()
	return a != nil && a.sure
}

// Micros is the time of the process at t.
func Micros(t time.Time) int64 { return (*Clock)(nil).Micros(t) }

// Wall is the same as a time that has no monotonic part.
func Wall(t time.Time) time.Time { return (*Clock)(nil).Wall(t) }

// near reports whether two times in microseconds are at most d apart.
func near(x, y int64, d time.Duration) bool {
	apart := x - y
	return -d.Microseconds() <= apart && apart <= d.Microseconds()
}
