package edgeclock

import "golang.org/x/sys/unix"

const uptimeClock = unix.CLOCK_BOOTTIME

func synchronized() bool {
	state, err := unix.Adjtimex(&unix.Timex{})
	return err == nil && state != unix.TIME_ERROR
}
