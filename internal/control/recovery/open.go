package recovery

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/sluice-iot/sluice/cluster"
	"github.com/sluice-iot/sluice/telemetry"
)

// ErrNoNode means that there is nothing to recover from.
var ErrNoNode = errors.New("no node has run with this data directory: use the configuration of a surviving node")

// OpenIdentity locks the directory of a stopped node that was part of a cluster.
func OpenIdentity(dir string, node telemetry.NodeID, zone telemetry.Zone) (*cluster.Identity, error) {
	file, err := os.Stat(filepath.Join(dir, "node.json"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s: %w", dir, ErrNoNode) // it would be made
	} else if err != nil {
		return nil, fmt.Errorf("read data directory: %w", err)
	}
	if of, ok := file.Sys().(*syscall.Stat_t); ok && int(of.Uid) != os.Geteuid() {
		return nil, fmt.Errorf("%s belongs to user %d: run this command as that user, or the node will be unable to write to the files it creates", dir, of.Uid)
	}
	id, err := cluster.LoadOrCreateIdentity(dir, node, zone)
	if err == nil && !id.Joined() {
		return nil, errors.Join(fmt.Errorf("%s: this incarnation of the node has never been part of a cluster: %w", dir, ErrNoNode), id.Close())
	}
	return id, err
}
