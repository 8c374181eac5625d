package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/sluice-iot/sluice/telemetry"
)

// CheckDataDir reports why LoadOrCreateIdentity would refuse dir to this process. It changes
// nothing, takes no lock, and may be called while the node runs.
func CheckDataDir(dir string, node telemetry.NodeID, zone telemetry.Zone) error {
	there := dir // the part of it that exists
	st, err := os.Stat(there)
	for errors.Is(err, fs.ErrNotExist) && there != filepath.Dir(there) {
		there = filepath.Dir(there)
		st, err = os.Stat(there)
	}
	if err != nil {
		return fmt.Errorf("%w: %w: correct the path", ErrUnwritable, err)
	}
	if !st.IsDir() {
		return fmt.Errorf("%w: %s is a file: choose a directory", ErrUnwritable, there)
	}
	if err := unix.Faccessat(unix.AT_FDCWD, there, unix.W_OK|unix.X_OK, unix.AT_EACCESS); err != nil {
		return fmt.Errorf("%w: %s: %w for user %d: give the user that runs sluice write access to it, or choose another directory", ErrUnwritable, there, err, os.Geteuid())
	}
	if there != dir {
		return nil
	}
	names, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("%w: %w: give the user that runs sluice access to it", ErrUnwritable, err)
	}
	strange := ""
	for _, n := range names {
		if n.Name() == identityFile {
			return (&Identity{dir: dir}).load(node, zone) // only reads where there is a file
		}
		if isData(n.Name()) {
			strange = n.Name()
		}
	}
	if strange != "" {
		return fmt.Errorf("%w: %s contains %q but no %s: use an empty directory, or restore the file", ErrBadIdentity, dir, strange, identityFile)
	}
	return nil
}

// isData reports whether a directory with this entry is not a new one.
func isData(name string) bool {
	switch name {
	case lockFile, identityFile + ".tmp", CredentialsDir:
		return false
	case "crash", "crash.unsent": // of package sentry, which watches from before the directory is taken
		return false
	case "lost+found", ".snapshot", ".zfs": // what file systems have at the top of a volume
		return false
	}
	return true
}

// StoredClusterID returns the cluster of a data directory, or "" if it has none or cannot be used by this node. It only reads.
func StoredClusterID(dir string, node telemetry.NodeID, zone telemetry.Zone) string {
	id := &Identity{dir: dir}
	if _, err := os.Stat(filepath.Join(dir, identityFile)); err != nil || id.load(node, zone) != nil {
		return ""
	}
	return id.ClusterID()
}
