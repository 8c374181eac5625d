package vfs

import (
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"

	"github.com/sluice-iot/sluice/internal/lib/mutate"
)

// OS is the machine's file system.
type OS struct {
	// Readable lets the group of the process read new files. Other users never may.
	Readable bool
}

var _ FS = OS{}

func (o OS) fileMode() os.FileMode {
	if o.Readable {
		return 0o640
	}
	return 0o600
}

func (o OS) dirMode() os.FileMode {
	if o.Readable {
		return 0o750
	}
	return 0o700
}

type osFile struct{ *os.File }

func (f osFile) Fdatasync() error { return fdatasync(f.File) }

func (f osFile) Size() (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

func (o OS) open(name string, flag int) (File, error) {
	f, err := os.OpenFile(name, flag, o.fileMode())
	if err != nil {
		return nil, err
	}
	return osFile{f}, nil
}

// Create implements FS.
func (o OS) Create(name string) (File, error) {
	return o.open(name, os.O_CREATE|os.O_EXCL|os.O_RDWR)
}

// Open implements FS.
func (o OS) Open(name string) (File, error) { return o.open(name, os.O_RDWR) }

// OpenRead implements FS.
func (o OS) OpenRead(name string) (File, error) { return o.open(name, os.O_RDONLY) }

// Rename implements FS.
func (OS) Rename(oldname, newname string) error { return os.Rename(oldname, newname) }

// Remove implements FS.
func (OS) Remove(name string) error { return os.Remove(name) }

// MkdirAll implements FS.
func (o OS) MkdirAll(dir string) error { return mkdirAll(dir, o.mkdir, o.SyncDir) }

func (o OS) mkdir(dir string) (made bool, err error) {
	err = os.Mkdir(dir, o.dirMode())
	if !os.IsExist(err) {
		return err == nil, err
	}
	if info, err := os.Stat(dir); err != nil || !info.IsDir() {
		return false, fmt.Errorf("create directory %s: a file with that name exists", dir)
	}
	return false, nil
}

// List implements FS.
func (OS) List(dir string) ([]string, error) { return list(dir, false) }

// Dirs implements FS.
func (OS) Dirs(dir string) ([]string, error) { return list(dir, true) }

func list(dir string, dirs bool) (names []string, err error) {
	entries, err := os.ReadDir(dir) // sorted
	for _, e := range entries {
		if e.IsDir() == dirs {
			names = append(names, e.Name())
		}
	}
	return names, err
}

// SyncDir implements FS.
func (OS) SyncDir(dir string) error {
	if mutate.On(mutate.SkipDirFsync) {
		return nil
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	if err := d.Sync(); err != nil {
		_ = d.Close()
		return fmt.Errorf("sync directory %s: %w: %w", dir, ErrSync, err)
	}
	return d.Close()
}

// Lock implements FS with flock(2), which also excludes a second holder inside
// the same process.
func (o OS) Lock(name string, shared bool) (io.Closer, error) {
	flag := os.O_CREATE | os.O_RDWR
	if shared {
		flag = os.O_RDONLY
	}
	f, err := os.OpenFile(name, flag, o.fileMode())
	if shared && os.IsNotExist(err) {
		return io.NopCloser(nil), nil
	}
	if err != nil {
		return nil, err
	}
	if err := flock(f, shared); err != nil {
		_ = f.Close()
		return nil, fmt.Errorf("lock %s: %w", name, err)
	}
	return lockedFile{f}, nil
}

type lockedFile struct{ file *os.File }

func (l lockedFile) Close() error { return UnlockAndClose(l.file) }

// UnlockAndClose releases the flock(2) lock of a file and closes it. Closing alone does not release the lock while
// a child process has a copy of the descriptor, as every child has between fork and exec.
func UnlockAndClose(f *os.File) error {
	_ = unix.Flock(int(f.Fd()), unix.LOCK_UN) // Close reports an invalid descriptor
	return f.Close()
}

func flock(f *os.File, shared bool) error {
	how := unix.LOCK_EX
	if shared {
		how = unix.LOCK_SH
	}
	err := unix.Flock(int(f.Fd()), how|unix.LOCK_NB)
	if errors.Is(err, unix.EWOULDBLOCK) {
		return ErrLocked
	}
	return err
}
