package importer

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"

	"github.com/sluice-iot/sluice/internal/features/importer/datafile"
	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/telemetry"
)

// state is the state file, see FORMAT.md.
type state struct {
	Version   int      `json:"version"`
	Input     string   `json:"input"`
	HeadBytes int      `json:"head_bytes"`
	HeadSum   string   `json:"head_sum"`
	Mapping   string   `json:"mapping"`
	Sensors   []string `json:"sensors,omitempty"` // of version 1
	// Format is how the input is read; nil in version 1, where the rest is read as a new import reads it.
	Format    *datafile.Format `json:"format,omitempty"`
	Notify    bool             `json:"notify,omitempty"`
	Cluster   string           `json:"cluster,omitempty"`
	Client    string           `json:"client"`
	PacketIDs []uint16         `json:"packet_ids"` // of each connection's next publish
	Line      int64            `json:"line"`
	Offset    int64            `json:"offset"`
	Counts    Counts           `json:"counts"`
	Complete  bool             `json:"complete"`

	Unverified *unverified `json:"unverified,omitempty"`
}

// Versions of the state file. An import keeps the version that it began with, except that 1 becomes 2.
const (
	formatVersion   = 2 // has the format
	backfillVersion = 3 // messages have the backfill key, and the format may have quality, states and units
)

// stateFile replaces a state atomically and keeps other importers away.
type stateFile struct {
	path string
	lock *os.File
}

// openState locks the state file's name and reads what is there; nil when there
// is nothing yet.
func openState(path string, restart bool) (*stateFile, *state, error) {
	lock, err := os.OpenFile(path+".lock", os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, nil, fmt.Errorf("write state file: %w: choose another path with --state, or disable it with --state none", err)
	}
	f := &stateFile{path: path, lock: lock}
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		_ = lock.Close() // nothing was written
		return nil, nil, fmt.Errorf("state file %s is in use: another import of this file is running", path)
	}
	if !f.owns() {
		_ = lock.Close() // nothing was written
		return nil, nil, fmt.Errorf("state file %s was just in use by another import: try again", path)
	}
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && restart {
		return f, nil, nil
	}
	var st state
	if err == nil {
		err = json.Unmarshal(b, &st)
	}
	if err == nil {
		err = format.Check("it", st.Version, 1, backfillVersion)
	}
	if err == nil && (st.Line < 0 || st.Offset < 0 || len(st.PacketIDs) < 1 || len(st.PacketIDs) > connectionsMax || st.Client == "" || st.HeadBytes < 0) {
		err = errors.New("invalid content")
	}
	if err != nil {
		f.close()
		return nil, nil, fmt.Errorf("read state file %s: %w: start over with --restart", path, err)
	}
	return f, &st, nil
}

// owns reports whether the locked file still has its name: whoever held the
// lock before has removed it at the end.
func (f *stateFile) owns() bool {
	locked, err := f.lock.Stat()
	if err != nil {
		return false
	}
	named, err := os.Stat(f.lock.Name())
	return err == nil && os.SameFile(locked, named)
}

// save replaces the file. Without sync a power loss may bring the one before
// back, a crash of the process does not.
func (f *stateFile) save(st *state, sync bool) error {
	b, err := json.Marshal(st)
	if err != nil {
		return fmt.Errorf("encode state: %w", err)
	}
	replace := vfs.ReplaceFileUnsynced
	if sync {
		replace = vfs.ReplaceFile
	}
	if err := replace(f.path, append(b, '\n'), 0o644); err != nil {
		return fmt.Errorf("write state file: %w", err)
	}
	return nil
}

// close lets the next importer in.
func (f *stateFile) close() {
	_ = os.Remove(f.lock.Name())   // an empty file that stays does no harm
	_ = vfs.UnlockAndClose(f.lock) // nothing was written
}

// newClient draws the client ids' common beginning.
func newClient() string {
	var b [6]byte
	_, _ = rand.Read(b[:]) // documented never to fail
	return telemetry.ImportClientPrefix + hex.EncodeToString(b[:])
}

// matches says why a state does not belong to this import.
func (st *state) matches(other *state) error {
	switch {
	case st.HeadSum != other.HeadSum:
		return errors.New("it belongs to a different input file")
	case st.Mapping != other.Mapping:
		return fmt.Errorf("the earlier import read the columns differently (%s)", st.Mapping)
	case st.Notify != other.Notify:
		return errors.New("the earlier import had a different --notify setting")
	case st.Cluster != "" && other.Cluster != "" && st.Cluster != other.Cluster:
		return fmt.Errorf("the earlier import went to another cluster (%s)", st.Cluster)
	}
	return nil
}
