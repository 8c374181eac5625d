package limits

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"sync/atomic"

	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/telemetry"
)

// AccessFile is the copy of the Access in force, in the data directory.
const AccessFile = "configuration.json"

// Section has the values of the keys that describe one way to log in, which change only together.
type Section map[string]string

// Access has the sections of the configuration that grant access, by name. It has no secrets, and is never changed in place.
type Access map[string]Section

// Equal reports whether both have the same values.
func (a Access) Equal(b Access) bool { return maps.EqualFunc(a, b, maps.Equal) }

// Member is a node of the cluster.
type Member struct {
	ID    telemetry.NodeID
	Alive bool
}

// declareAccess records the configuration of a node. A section comes into force when all running members have it, and those are a
// majority. A member that is down has no vote, because it must not prolong an access that the others have withdrawn.
func (d *document) declareAccess(self telemetry.NodeID, own Access, members []Member) {
	configured := map[telemetry.NodeID]Access{self: own}
	for _, m := range members {
		if access, declared := d.ConfiguredAccess[m.ID]; declared && m.ID != self {
			configured[m.ID] = access
		}
	}
	d.ConfiguredAccess = configured
	running := slices.DeleteFunc(slices.Clone(members), func(m Member) bool { return !m.Alive && m.ID != self })
	if 2*len(running) <= len(members) {
		return
	}
	inForce := Access{}
	maps.Copy(inForce, d.Access)
	for name, section := range own {
		voters := running
		if inForce[name] == nil { // nodes that have always differed keep their own values
			voters = members
		}
		if !slices.ContainsFunc(voters, func(m Member) bool { return !maps.Equal(configured[m.ID][name], section) }) {
			inForce[name] = section
		}
	}
	d.Access = inForce
}

// AccessKeeper has the Access in force on a node. A node that starts uses the copy in its data directory, so a mistake in its
// file grants nothing while it waits for a quorum. It is safe for concurrent use.
type AccessKeeper struct {
	own     Access
	path    string
	inForce atomic.Pointer[Access]
	unsaved bool // owned by Keeper.Run
}

// OpenAccess reads the copy at a path, if it exists.
func OpenAccess(path string, own Access) (*AccessKeeper, error) {
	var stored Access
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, &stored)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read the cluster's configuration from %s: %w: remove the file to fetch it again", path, err)
	}
	k := &AccessKeeper{own: own, path: path}
	k.inForce.Store(&stored)
	return k, nil
}

// Section returns the values in force, which are the node's own until the nodes have agreed for the first time.
func (k *AccessKeeper) Section(name string) Section {
	if section, agreed := (*k.inForce.Load())[name]; agreed {
		return section
	}
	return k.own[name]
}

// Differs returns the first of some keys of a section whose value on this node is not in force, or "".
func (k *AccessKeeper) Differs(name string, keys ...string) string {
	inForce := k.Section(name)
	for _, key := range keys {
		if inForce[key] != k.own[name][key] {
			return key
		}
	}
	return ""
}

// use applies the values even if they cannot be stored.
func (k *AccessKeeper) use(inForce Access) error {
	if old := k.inForce.Swap(&inForce); old.Equal(inForce) && !k.unsaved {
		return nil
	}
	text, err := json.Marshal(inForce)
	if err == nil {
		err = vfs.ReplaceFile(k.path, text, 0o600)
	}
	k.unsaved = err != nil
	return err
}
