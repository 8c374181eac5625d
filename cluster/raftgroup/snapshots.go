package raftgroup

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/cluster/snapfile"
	"github.com/sluice-iot/sluice/internal/lib/atrest"
	"github.com/sluice-iot/sluice/internal/lib/obs"
)

// SnapshotsKept is how many snapshots of a group stay on the disk: one that is corrupt, or not
// finished, needs another one to fall back on.
const SnapshotsKept = 2

// EncryptedLog is the log of a group whose snapshots are encrypted like it.
type EncryptedLog interface {
	raft.LogStore
	// Keyring returns nil if the node has no keys.
	Keyring() *atrest.Keyring
}

// CheckSnapshots verifies the latest raft snapshot below dir. If a corrupt snapshot is
// needed, it returns its name, with the reason as err. A corrupt snapshot is not needed
// if the log reaches back to the snapshot before it, or to the first entry of all. Such a
// snapshot is reported to spared and renamed, because raft does not start if all snapshots
// are damaged. A snapshot that a crash has left unfinished is renamed, too; no entry was
// deleted because of it.
func CheckSnapshots(logger *slog.Logger, dir string, log EncryptedLog, spared func(name string, err error)) (name string, err error) {
	names, err := snapshotNames(dir)
	if len(names) == 0 || err != nil {
		return "", err
	}
	files, err := snapfile.Open(dir, SnapshotsKept, obs.Hclog(logger, hclog.Error), log.Keyring())
	if err != nil {
		return "", fmt.Errorf("open snapshots in %s: %w", dir, err)
	}
	var unfinished, damaged []string
	var damage error
	upTo, reach := uint64(0), uint64(0) // what can be started from, and what the log must reach without the damaged one
	for _, n := range names {
		if !snapfile.Finished(dir, n.id) {
			unfinished = append(unfinished, n.id)
			continue
		}
		meta, rc, err := files.Open(n.id) // verifies its checksums
		if errors.Is(err, atrest.ErrKey) {
			return "", err // the snapshot is intact
		}
		if err != nil {
			damaged = append(damaged, n.id)
			damage, reach = errors.Join(damage, err), max(reach, n.order[1])
			continue
		}
		if err := rc.Close(); err != nil {
			return "", fmt.Errorf("close snapshot %s: %w", n.id, err)
		}
		upTo = meta.Index
		break
	}
	if damage == nil && len(unfinished) == 0 {
		return "", nil
	}
	first, last, err := ends(log)
	if err != nil {
		return "", fmt.Errorf("read log range after snapshot %s: %w", names[0].id, err)
	}
	if first > upTo+1 || damage != nil && (first == 0 || last < reach) {
		return names[0].id, errors.Join(damage, fmt.Errorf("the log has entries %d to %d, but valid snapshots only reach %d", first, last, upTo))
	}
	logger.Warn("latest snapshot is unusable, using the previous snapshot and the log", "dir", dir, "snapshot", names[0].id, "err", damage)
	if damage != nil {
		spared(damaged[0], damage)
	}
	return "", errors.Join(ignore(dir, unfinished, ".tmp"), ignore(dir, damaged, ".damaged.tmp"))
}

// ignore renames snapshots so that raft does not see them; it skips names that
// end in .tmp.
func ignore(dir string, ids []string, suffix string) error {
	for _, id := range ids {
		path := filepath.Join(dir, "snapshots", id)
		if err := os.Rename(path, path+suffix); err != nil {
			return fmt.Errorf("set aside snapshot: %w", err)
		}
	}
	return nil
}

func ends(log raft.LogStore) (first, last uint64, err error) {
	if first, err = log.FirstIndex(); err != nil {
		return 0, 0, err
	}
	last, err = log.LastIndex()
	return first, last, err
}

// snapshotName is a snapshot by its directory; order is term, index and time.
type snapshotName struct {
	id    string
	order [3]uint64
}

// AnySnapshot reports whether there is a snapshot below dir, corrupt or not.
func AnySnapshot(dir string) (bool, error) {
	names, err := snapshotNames(dir)
	return len(names) > 0, err
}

// snapshotNames lists raft's snapshots, the latest first. It goes by the names,
// which a damaged description does not touch.
func snapshotNames(dir string) (out []snapshotName, err error) {
	entries, err := os.ReadDir(filepath.Join(dir, "snapshots"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list snapshots: %w", err)
	}
	for _, e := range entries {
		n := snapshotName{id: e.Name()}
		if strings.HasSuffix(n.id, ".tmp") || !e.IsDir() {
			continue
		}
		if _, err := fmt.Sscanf(n.id, "%d-%d-%d", &n.order[0], &n.order[1], &n.order[2]); err != nil {
			continue // not raft's
		}
		out = append(out, n)
	}
	slices.SortFunc(out, func(a, b snapshotName) int { return slices.Compare(b.order[:], a.order[:]) })
	return out, nil
}
