//go:build amd64 || arm64

package prefetch

import "unsafe"

// Lines asks for the cache lines of some bytes of memory and does not wait for them.
//
//go:noescape
func Lines(p unsafe.Pointer, bytes uintptr)
