// Package clock is the wall clock for every time that leaves the process: times of
// receipt, expiry, the time that a leader proposes. Code that only measures how long
// something takes uses package time, whose readings are monotonic.
//
// The clock of one machine can be wrong, and can jump. A Follower compares it with those of the
// other nodes and settles on the time that the majority shows. What holds then:
//
//   - While the machine's clock is within Bound of that time, it is read as it is.
//   - One that jumps is not read from that moment on. The time goes on by the monotonic clock.
//   - A majority that is wrong is followed: the nodes agree, and their times are wrong.
//   - Where two clocks differ and no third one decides, every node keeps the time it had. One
//     that has just started has none, and takes its machine's.
//   - A node without others believes a jump after ten seconds.
//   - A clock that has not been set, as on a machine without a battery, has no say. Until some
//     clock knows the time, it goes on from when the node ran last.
//
// A Follower is a pure function of what it is given, and whoever steps it owns it. Without one a
// Clock is the machine's.
//
// Credentials are issued by Now, and checked against Agreed. The two differ from Wall only between a start and
// the first agreement. In that time they rely on a checkpoint of the last agreed time (File): Now is never
// earlier, and Agreed fails if the machine's clock is earlier or was wrong then.
//
// It is also a seam for tests. A Clock belongs to one node and can be wrong, so simulated nodes
// can disagree about the time; nil is that of the process. In builds with the tag testclock or mutations, and
// nowhere else, the machine's clock is off by a number of milliseconds. The environment variable
// CLOCK_FILE names the file with that decimal number, which is read every 20 ms. This exists
// because a container cannot change the clock of its machine, and a process cannot be given
// another clock from outside.
//
// It works only under one rule: no product code calls UnixMicro and the like on the
// result of time.Now.
//
// Example:
//
//	received := clock.Micros(time.Now())
package clock
