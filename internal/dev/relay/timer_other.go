//go:build !linux

package relay

import "time"

// preciseTimer uses Go's timers, which kqueue does not round to milliseconds.
type preciseTimer struct{}

func newPreciseTimer() preciseTimer { return preciseTimer{} }

func (preciseTimer) sleepUntil(due time.Time) { time.Sleep(time.Until(due)) }

func (preciseTimer) close() {}
