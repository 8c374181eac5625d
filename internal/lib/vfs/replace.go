package vfs

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// ReplaceFile atomically and durably creates or replaces a file of the operating system: after a crash or power loss it
// has either its old or its new content. Callers must not replace one path concurrently. A crash can leave PATH.tmp,
// which the next call overwrites.
func ReplaceFile(path string, content []byte, mode fs.FileMode) error {
	return replaceBytes(path, content, mode, true)
}

// ReplaceFileUnsynced is [ReplaceFile] without fsync. Readers never see partial content while the machine runs, but
// after a power loss the file can be old or empty.
func ReplaceFileUnsynced(path string, content []byte, mode fs.FileMode) error {
	return replaceBytes(path, content, mode, false)
}

// ReplaceFileWith is [ReplaceFile] for content that write puts into an empty file.
func ReplaceFileWith(path string, mode fs.FileMode, write func(*os.File) error) error {
	return replace(path, mode, true, write)
}

// UntilEOF is the size of a stream whose length is not known.
const UntilEOF = -1

// ReplaceFileFrom is [ReplaceFile] for exactly size bytes of a stream, with mode 0600. Concurrent calls for one path
// are safe, because each uses its own PATH.NUMBER.tmp.
func ReplaceFileFrom(path string, r io.Reader, size int64) error {
	temp, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*.tmp")
	if err != nil {
		return err
	}
	if size == UntilEOF {
		_, err = io.Copy(temp, r)
	} else {
		_, err = io.CopyN(temp, r, size)
	}
	return commit(temp, path, true, err)
}

func replaceBytes(path string, content []byte, mode fs.FileMode, sync bool) error {
	return replace(path, mode, sync, func(temp *os.File) error {
		_, err := temp.Write(content)
		return err
	})
}

func replace(path string, mode fs.FileMode, sync bool, write func(*os.File) error) error {
	temp, err := os.OpenFile(path+".tmp", os.O_CREATE|os.O_TRUNC|os.O_WRONLY, mode)
	if err != nil {
		return err
	}
	return commit(temp, path, sync, write(temp))
}

// commit closes temp and renames it to path. If writing it failed with err, or a later step fails, it removes temp.
func commit(temp *os.File, path string, sync bool, err error) error {
	if err == nil && sync {
		err = temp.Sync()
	}
	if err = errors.Join(err, temp.Close()); err == nil {
		err = os.Rename(temp.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(temp.Name()))
	}
	if !sync {
		return nil
	}
	return OS{}.SyncDir(filepath.Dir(path))
}
