package bucket

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/sluice-iot/sluice/internal/lib/vfs"
)

// Dir keeps objects as the files below a directory, which only their owner may read.
type Dir string

func (d Dir) path(key string) string { return filepath.Join(string(d), filepath.FromSlash(key)) }

// List gives the keys below a prefix, in any order. A directory that does not exist has none.
func (d Dir) List(ctx context.Context, prefix string) (keys []string, err error) {
	folder, _ := path.Split(prefix)
	root := d.path(folder) + string(filepath.Separator) // so that a symbolic link to it is followed
	err = filepath.WalkDir(root, func(p string, e fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil || e.IsDir() {
			return err
		}
		rel, err := filepath.Rel(string(d), p)
		if key := filepath.ToSlash(rel); err == nil && strings.HasPrefix(key, prefix) {
			keys = append(keys, key)
		}
		return errors.Join(err, ctx.Err())
	})
	return keys, err
}

// Get writes an object to w.
func (d Dir) Get(_ context.Context, key string, w io.Writer) error {
	f, err := os.Open(d.path(key))
	if err != nil {
		return err
	}
	_, err = io.Copy(w, f)
	return errors.Join(err, f.Close())
}

// Put makes an object durable. A crash may leave a file that has its name, a number and .tmp.
func (d Dir) Put(_ context.Context, key string, body io.Reader, size int64) error {
	folder, name := filepath.Split(d.path(key))
	if err := makeFolder(filepath.Clean(folder)); err != nil {
		return err
	}
	return vfs.ReplaceFileFrom(folder+name, body, size)
}

// Remove deletes an object, if there is one.
func (d Dir) Remove(_ context.Context, key string) error {
	if err := os.Remove(d.path(key)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// makeFolder is os.MkdirAll that survives a power loss.
func makeFolder(name string) error {
	if _, err := os.Stat(name); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	parent := filepath.Dir(name)
	if err := makeFolder(parent); err != nil {
		return err
	}
	if err := os.Mkdir(name, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return vfs.OS{}.SyncDir(parent)
}
