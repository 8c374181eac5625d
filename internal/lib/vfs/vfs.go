package vfs

import (
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"syscall"
)

var (
	// ErrLocked is wrapped by Lock when another holder has the lock.
	ErrLocked = errors.New("locked by another process")
	// ErrSync is wrapped by SyncDir when the disk could not do it: the names may be
	// lost although a later sync succeeds.
	ErrSync = errors.New("fsync failed")
)

// FS is a file system. Names are slash-separated paths.
type FS interface {
	// Create makes a new, empty file for reading and writing; it is an error
	// (wrapping fs.ErrExist) when the name exists.
	Create(name string) (File, error)
	// Open opens an existing file for reading and writing, OpenRead for reading.
	// A missing file is an error that wraps fs.ErrNotExist.
	Open(name string) (File, error)
	OpenRead(name string) (File, error)
	// Rename gives a file or a directory another name in the same directory, and
	// replaces a file that has it. Durable after SyncDir.
	Rename(oldname, newname string) error
	// Remove deletes a file or an empty directory. Durable after SyncDir.
	Remove(name string) error
	// MkdirAll makes a directory and its parents, durably, also when an attempt
	// before it made them and could not sync.
	MkdirAll(dir string) error
	// List returns the base names of the files in a directory, sorted, and Dirs those
	// of the directories.
	List(dir string) ([]string, error)
	Dirs(dir string) ([]string, error)
	// SyncDir makes the names in a directory durable.
	SyncDir(dir string) error
	// Lock takes an advisory lock on the named file, which it creates if need
	// be (a shared lock is happy with a missing file); it does not wait. The lock
	// goes with the returned Closer or with the process.
	Lock(name string, shared bool) (io.Closer, error)
}

// File is one open file.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	// Fdatasync makes every byte written so far durable, and the file's size.
	Fdatasync() error
	// Size is the file's length in bytes.
	Size() (int64, error)
}

// mkdirAll is MkdirAll, from the top down. mkdir says whether it had to make the
// directory.
func mkdirAll(dir string, mkdir func(string) (made bool, err error), syncDir func(string) error) error {
	dir = filepath.Clean(dir)
	parent := filepath.Dir(dir)
	if parent == dir {
		return nil
	}
	made, err := mkdir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		if err = mkdirAll(parent, mkdir, syncDir); err == nil {
			made, err = mkdir(dir)
		}
	}
	if err != nil {
		return err
	}
	err = syncDir(parent)
	if !made && (errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EINVAL)) {
		return nil // a parent that we may not read, or that cannot be synced: somebody else made it
	}
	return err
}
