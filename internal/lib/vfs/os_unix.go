//go:build unix && !linux

package vfs

import "os"

// fdatasync is os.File.Sync, which on Darwin is F_FULLFSYNC: fsync(2) there
// does not reach the platter.
func fdatasync(f *os.File) error { return f.Sync() }
