//go:build !unix

package background

import "time"

// processCPU is unknown here, so queries keep their longest slice.
func processCPU() time.Duration { return 0 }
