package snapfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/sluice-iot/sluice/internal/lib/atrest"
)

// Rekey replaces snapshots that are not under the current key, after encryption was turned on or off, or the key was
// rotated. If the latest one is such a snapshot, it calls take for another one. It removes older ones only after it has
// verified the latest.
func (s *Store) Rekey(take func() error) error {
	if s.keys == nil {
		return nil
	}
	left, _ := fs.Glob(os.DirFS(s.dir), "*"+replacedSuffix) // by a crash; the pattern is valid
	for _, name := range left {
		if err := os.RemoveAll(filepath.Join(s.dir, name)); err != nil {
			return fmt.Errorf("remove replaced snapshot: %w", err)
		}
	}
	latest, stale, err := s.stale()
	if len(stale) > 0 && stale[0] == latest {
		if err := take(); err != nil {
			return fmt.Errorf("take a snapshot with the current key: %w", err)
		}
		latest, stale, err = s.stale()
	}
	if err != nil || len(stale) == 0 || stale[0] == latest {
		return err
	}
	if err := Verify(filepath.Dir(s.dir), latest, func(int) error { return nil }); err != nil {
		return err
	}
	for _, id := range stale {
		// Renamed first: a crash must not leave half a snapshot that counts.
		path := filepath.Join(s.dir, id)
		if err := errors.Join(os.Rename(path, path+replacedSuffix), os.RemoveAll(path+replacedSuffix)); err != nil {
			return fmt.Errorf("remove replaced snapshot: %w", err)
		}
	}
	return nil
}

// replacedSuffix hides a snapshot from raft, which skips names that end in .tmp.
const replacedSuffix = ".replaced.tmp"

// stale lists the finished snapshots that are not under the current key, the latest first.
func (s *Store) stale() (latest string, ids []string, err error) {
	all, err := s.List()
	if err != nil {
		return "", nil, err
	}
	for _, m := range all {
		if !Finished(filepath.Dir(s.dir), m.ID) {
			continue
		}
		key, err := keyOf(filepath.Join(s.dir, m.ID, stateFile))
		if err != nil {
			return "", nil, err
		}
		if latest == "" {
			latest = m.ID
		}
		if key != s.keys.Current() {
			ids = append(ids, m.ID)
		}
	}
	return latest, ids, nil
}

func keyOf(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer func() { _ = f.Close() }() // read only
	head, err := io.ReadAll(io.LimitReader(f, int64(atrest.HeaderBytes)))
	return atrest.KeyID(head), err
}

// Keyed is a snapshot and the id of its key, "" for plain text.
type Keyed struct {
	Snapshot string `json:"snapshot"` // relative to the data directory
	Key      string `json:"key,omitempty"`
}

// Keys lists the snapshots of the meta group and the shards in a data directory.
func Keys(data string) (out []Keyed, err error) {
	for _, groups := range []string{"meta", "shards/*"} {
		paths, err := fs.Glob(os.DirFS(data), groups+"/"+subdir+"/*/"+stateFile)
		if err != nil {
			return nil, err
		}
		for _, path := range paths {
			if strings.HasSuffix(filepath.Dir(path), ".tmp") {
				continue
			}
			key, err := keyOf(filepath.Join(data, path))
			if err != nil {
				return nil, fmt.Errorf("read the key id of a snapshot: %w", err)
			}
			out = append(out, Keyed{Snapshot: filepath.Dir(path), Key: key})
		}
	}
	return out, nil
}
