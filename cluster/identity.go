package cluster

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	identityFile    = "node.json"
	identityVersion = 1
	// identitySealed is the same content under a version at which programs stop that do not look at Level.
	identitySealed = 2

	// CredentialsDir is in a data directory before the node has started for the first time.
	CredentialsDir = "credentials"
)

// The ways in which a data directory is not the caller's. Every error that
// wraps one of them says what to do about it.
var (
	ErrLocked       = errors.New("data directory is in use")
	ErrOtherNode    = errors.New("data directory belongs to another node")
	ErrOtherZone    = errors.New("data directory belongs to another zone")
	ErrOtherCluster = errors.New("data directory belongs to another cluster")
	ErrNewer        = errors.New("data directory is newer than this program")
	ErrUnwritable   = errors.New("data directory is not writable")
	ErrBadIdentity  = errors.New("identity file is damaged")
)

// Identity is an open, locked data directory.
type Identity struct {
	dir  string
	lock *os.File

	mu   sync.Mutex
	file identity
}

// identity is the content of node.json, see FORMAT.md.
type identity struct {
	Version     int              `json:"version"`
	ClusterID   string           `json:"cluster_id"`
	Node        telemetry.NodeID `json:"node"`
	Incarnation string           `json:"incarnation"`
	Zone        telemetry.Zone   `json:"zone"`
	Fresh       bool             `json:"fresh,omitempty"`         // renewed, and not part of the cluster again yet
	Level       uint32           `json:"feature_level,omitempty"` // that the cluster had reached
	Program     string           `json:"program,omitempty"`       // version of the program that wrote Level
}

// LoadOrCreateIdentity locks dir and reads its identity, creating directory and
// identity when there is none. A directory that has other files but no identity
// is refused: creating one would make a new peer out of the remains of an old
// one. The lock is held until Close or the end of the process.
func LoadOrCreateIdentity(dir string, node telemetry.NodeID, zone telemetry.Zone) (*Identity, error) {
	if err := errors.Join(ValidateNodeID(node), ValidateZone(zone)); err != nil {
		return nil, err
	}
	if err := makeDir(dir); err != nil {
		return nil, err
	}
	lock, err := lockDir(dir, lockWait)
	if err != nil {
		return nil, err
	}
	id := &Identity{dir: dir, lock: lock}
	if err := id.load(node, zone); err != nil {
		return nil, errors.Join(err, vfs.UnlockAndClose(lock))
	}
	return id, nil
}

func makeDir(dir string) error {
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return fmt.Errorf("%w: %w: give the user that runs sluice write access to %s, or choose another directory", ErrUnwritable, err, dir)
	}
	return nil
}

func (id *Identity) load(node telemetry.NodeID, zone telemetry.Zone) error {
	path := filepath.Join(id.dir, identityFile)
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return id.create(node, zone)
	}
	if err != nil {
		return fmt.Errorf("read identity: %w", err)
	}
	f, err := decodeIdentity(b)
	if errors.Is(err, format.ErrVersion) {
		return fmt.Errorf("%s: %w", path, err)
	}
	if f.Level > feature.Latest {
		return fmt.Errorf("%w: %s is at feature level %d, written by sluice %s, but this program supports only level %d: a finished upgrade cannot be rolled back, start %s or a later release; nothing was changed", ErrNewer, id.dir, f.Level, f.Program, feature.Latest, f.Program)
	}
	if err != nil {
		return fmt.Errorf("read %s: %w: restore the file from a backup and keep the node stopped until then; the other replicas keep serving", path, err)
	}
	if f.Node != node {
		return fmt.Errorf("%w: %s belongs to node %q but this node is configured as %q: correct the data directory or the node id", ErrOtherNode, id.dir, f.Node, node)
	}
	if f.Zone != zone {
		return fmt.Errorf("%w: %s was created in zone %q but this node is configured in %q: correct the zone, or evict the node and start it with an empty directory", ErrOtherZone, id.dir, f.Zone, zone)
	}
	id.file = f
	return nil
}

func decodeIdentity(b []byte) (identity, error) {
	var f identity
	d := json.NewDecoder(bytes.NewReader(b))
	if err := d.Decode(&f); err != nil {
		return f, fmt.Errorf("%w: %w", ErrBadIdentity, err)
	}
	if f.Version < identityVersion {
		return f, fmt.Errorf("%w: it has no format version", ErrBadIdentity)
	}
	if err := format.Check("the identity", f.Version, identityVersion, identitySealed); err != nil {
		return f, err
	}
	if err := errors.Join(ValidateNodeID(f.Node), ValidateZone(f.Zone)); err != nil {
		return f, fmt.Errorf("%w: %w", ErrBadIdentity, err)
	}
	if !validIncarnation(f.Incarnation) {
		return f, fmt.Errorf("%w: incarnation %q", ErrBadIdentity, f.Incarnation)
	}
	return f, nil
}

// directoriesOfALife are what belongs to one incarnation: the log first, because
// without it nothing else is started from. The store holds what the cluster has
// committed, whoever wrote it down, and is verified segment by segment.
var directoriesOfALife = []string{"wal", "meta", "shards"}

// Renew gives the directory a new incarnation after the old one has lost or
// damaged something that it must not vote without. The log, the snapshots and a
// copy of node.json are moved into a directory of the old incarnation's name,
// which is returned; nothing is deleted. Nobody may have them open. A crash
// inside leaves a directory without a log, for which Renew is called again.
func (id *Identity) Renew() (aside string, err error) { return id.renew(directoriesOfALife) }

// RenewDiverged is Renew for a directory whose history the cluster has abandoned. It also sets the store aside, whose
// segments may hold other rows than the cluster's for the same entries. The store goes first, so that a crash cannot
// leave it behind without the log.
func (id *Identity) RenewDiverged() (aside string, err error) {
	return id.renew(append([]string{"store"}, directoriesOfALife...))
}

func (id *Identity) renew(directories []string) (aside string, err error) {
	id.mu.Lock()
	defer id.mu.Unlock()
	aside, err = id.asideDir()
	if err != nil {
		return "", err
	}
	f := id.file
	b, err := json.MarshalIndent(f, "", "  ")
	if err != nil {
		return "", fmt.Errorf("encode identity: %w", err)
	}
	if err := vfs.ReplaceFile(filepath.Join(aside, identityFile), append(b, '\n'), 0o640); err != nil {
		return "", fmt.Errorf("save identity of the old incarnation: %w", err)
	}
	for _, name := range directories {
		err := os.Rename(filepath.Join(id.dir, name), filepath.Join(aside, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", fmt.Errorf("set aside %s: %w: the directory must be on one file system, and writable", name, err)
		}
	}
	if err := errors.Join(vfs.OS{}.SyncDir(aside), vfs.OS{}.SyncDir(id.dir)); err != nil {
		return "", fmt.Errorf("sync data directory: %w", err)
	}
	f.Fresh = true
	if f.Incarnation, err = newIncarnation(); err != nil {
		return "", err
	}
	if err := id.write(f); err != nil {
		return "", err
	}
	id.file = f
	return aside, nil
}

// asideMax bounds the attempts at a name: a life is renewed once.
const asideMax = 100

// asideDir makes the directory for what the present incarnation leaves.
func (id *Identity) asideDir() (string, error) {
	for i := range asideMax {
		name := "damaged-" + id.file.Incarnation
		if i > 0 {
			name += fmt.Sprintf("-%d", i)
		}
		path := filepath.Join(id.dir, name)
		err := os.Mkdir(path, 0o750)
		if err == nil {
			return path, nil
		}
		if !errors.Is(err, fs.ErrExist) {
			return "", fmt.Errorf("%w: %w: give the user that runs sluice write access to %s", ErrUnwritable, err, id.dir)
		}
	}
	return "", fmt.Errorf("%d directories of incarnation %s are already set aside in %s: inspect them and move them elsewhere", asideMax, id.file.Incarnation, id.dir)
}

func newIncarnation() (string, error) {
	var inc [incarnationDigits / 2]byte
	if _, err := rand.Read(inc[:]); err != nil {
		return "", fmt.Errorf("generate incarnation: %w", err)
	}
	return hex.EncodeToString(inc[:]), nil
}

func (id *Identity) create(node telemetry.NodeID, zone telemetry.Zone) error {
	names, err := os.ReadDir(id.dir)
	if err != nil {
		return fmt.Errorf("list data directory: %w", err)
	}
	for _, n := range names {
		if isData(n.Name()) {
			return fmt.Errorf("%w: %s contains %q but no %s: use an empty directory, or restore the file", ErrBadIdentity, id.dir, n.Name(), identityFile)
		}
	}
	inc, err := newIncarnation()
	if err != nil {
		return err
	}
	id.file = identity{Version: identityVersion, Node: node, Incarnation: inc, Zone: zone}
	return id.write(id.file)
}

// write replaces node.json so that a crash leaves the old or the new content.
func (id *Identity) write(f identity) error {
	b, err := json.MarshalIndent(f, "", "  ")
	if err != nil {
		return fmt.Errorf("encode identity: %w", err)
	}
	path := filepath.Join(id.dir, identityFile)
	if err := vfs.ReplaceFile(path, append(b, '\n'), 0o640); err != nil {
		return fmt.Errorf("%w: %w: give the user that runs sluice write access to %s", ErrUnwritable, err, id.dir)
	}
	return nil
}

// AdoptCluster makes the directory part of a cluster, durably. It succeeds again
// for the same cluster and refuses any other.
func (id *Identity) AdoptCluster(cluster string) error {
	if cluster == "" {
		return errors.New("adopt cluster: cluster id is empty")
	}
	id.mu.Lock()
	defer id.mu.Unlock()
	if id.file.ClusterID == cluster && !id.file.Fresh {
		return nil
	}
	if id.file.ClusterID != "" && id.file.ClusterID != cluster {
		return fmt.Errorf("%w: %s belongs to cluster %s, the seeds to cluster %s: correct the seeds or the data directory", ErrOtherCluster, id.dir, id.file.ClusterID, cluster)
	}
	f := id.file
	f.ClusterID, f.Fresh = cluster, false
	if err := id.write(f); err != nil {
		return err
	}
	id.file = f
	return nil
}

// Level is the highest feature level that Reach has recorded.
func (id *Identity) Level() uint32 {
	id.mu.Lock()
	defer id.mu.Unlock()
	return id.file.Level
}

// Reach records the feature level of the cluster and the program that runs, so that one which does not know the level
// refuses the directory before it reads anything else. seal also keeps out those that do not look at the level, whose
// words are less helpful. Neither is ever taken back.
func (id *Identity) Reach(level uint32, program string, seal bool) error {
	id.mu.Lock()
	defer id.mu.Unlock()
	f := id.file
	if level > f.Level {
		f.Level, f.Program = level, program
	}
	if seal {
		f.Version = identitySealed
	}
	if f == id.file {
		return nil
	}
	if err := id.write(f); err != nil {
		return err
	}
	id.file = f
	return nil
}

// ClusterID is the cluster this directory belongs to, "" until it has joined one.
func (id *Identity) ClusterID() string {
	id.mu.Lock()
	defer id.mu.Unlock()
	return id.file.ClusterID
}

// Joined reports whether this incarnation has been part of a cluster, so that it
// may have voted there.
func (id *Identity) Joined() bool {
	id.mu.Lock()
	defer id.mu.Unlock()
	return id.file.ClusterID != "" && !id.file.Fresh
}

// Node is the node id the directory was made for.
func (id *Identity) Node() telemetry.NodeID {
	id.mu.Lock()
	defer id.mu.Unlock()
	return id.file.Node
}

// Zone is the zone the directory was made in.
func (id *Identity) Zone() telemetry.Zone {
	id.mu.Lock()
	defer id.mu.Unlock()
	return id.file.Zone
}

// Incarnation is drawn when the directory is made, and again by Renew.
func (id *Identity) Incarnation() string {
	id.mu.Lock()
	defer id.mu.Unlock()
	return id.file.Incarnation
}

// Peer is the name of this node in frames and raft configurations.
func (id *Identity) Peer() string { return PeerID(id.Node(), id.Incarnation()) }

// Close releases the directory to other processes.
func (id *Identity) Close() error {
	if err := vfs.UnlockAndClose(id.lock); err != nil {
		return fmt.Errorf("release data directory: %w", err)
	}
	return nil
}
