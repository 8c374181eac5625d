//go:build !amd64 && !arm64

package prefetch

import "unsafe"

// Lines does nothing on this kind of CPU.
func Lines(unsafe.Pointer, uintptr) {}
