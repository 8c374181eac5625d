//go:build !linux

package collector

import "context"

// UseHugePages does nothing: transparent huge pages are a feature of Linux.
func UseHugePages(context.Context) {}
