package relay

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// preciseTimer waits on a timerfd, because Go's timers round up to a millisecond in an idle process.
type preciseTimer struct {
	fd   int
	file *os.File // nil if the kernel refused the descriptor
}

func newPreciseTimer() preciseTimer {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return preciseTimer{}
	}
	return preciseTimer{fd: fd, file: os.NewFile(uintptr(fd), "timerfd")}
}

func (t preciseTimer) sleepUntil(due time.Time) {
	wait := time.Until(due)
	spec := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(wait))}
	if wait > 0 && t.file != nil && unix.TimerfdSettime(t.fd, 0, &spec, nil) == nil {
		var expirations [8]byte
		_, _ = t.file.Read(expirations[:]) // Sleep covers a failure
	}
	time.Sleep(time.Until(due))
}

func (t preciseTimer) close() { _ = t.file.Close() }
