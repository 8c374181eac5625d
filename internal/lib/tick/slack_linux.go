package tick

import (
	"syscall"
	"time"
)

// slack is half of the millisecond by which Go's timers are late anyway.
const slack = 500 * time.Microsecond

// Slacken lets the kernel end timed waits of this process a little later than its default of 50 us (timer slack, see prctl(2)).
// After each system call of a process that slept, Go's monitor thread looks around every 20 us until all is idle again. With
// a sync for every few messages, that is an eighth of what a node spends. Data from a socket or a disk waits for no timer.
//
// Call it once, at the start. Where it is refused, or in a program with cgo, nothing changes.
func Slacken() {
	_, _, _ = syscall.AllThreadsSyscall(syscall.SYS_PRCTL, syscall.PR_SET_TIMERSLACK, uintptr(slack), 0)
}
