// Package atrest encrypts the files of a node that hold the content of its log: snapshots, the audit spool, dead
// letters of the webhook, and spill files. The log encrypts its own segments (package wal).
//
// Files that outlive the process are streams under an operator key of the [Keyring]. A reader recognises a stream by
// its magic and passes other data through, so files from before encryption was enabled stay readable. FORMAT.md has the bytes.
//
// Spill files are a [TempFile]. They are always encrypted, with a key that exists only in memory.
//
// The package has no goroutine. A Keyring and a TempFile may be used from any goroutine; a stream belongs to one.
//
//	w, err := keys.NewWriter(file) // Close writes the last chunk
//	r, size, err := keys.NewReader(file, fileSize)
package atrest
