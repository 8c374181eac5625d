//go:build !linux

package clock

import "time"

// suspended is not known on this system: the other nodes' clocks correct the time a moment later.
func suspended() time.Duration { return 0 }
