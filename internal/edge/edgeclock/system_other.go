//go:build !linux

package edgeclock

import "golang.org/x/sys/unix"

// On macOS, this clock includes suspension.
const uptimeClock = unix.CLOCK_MONOTONIC

// synchronized cannot be known, so the agent relies on the cluster's time.
func synchronized() bool { return false }
