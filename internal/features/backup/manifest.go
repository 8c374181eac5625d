package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/v1/transfer"
	"github.com/sluice-iot/sluice/store"
)

// Manifest is one backup.
type Manifest struct {
	ID ID `json:"id"`
	// Time is when it was taken: it has all that the cluster had acknowledged by then.
	Time     time.Time        `json:"time"`
	Cluster  transfer.Cluster `json:"cluster"`
	Key      string           `json:"key"`      // fingerprint of the one that all its blobs are encrypted with
	Round    uint64           `json:"round"`    // counts how often the logs were read, by this backup and those it builds on
	Contents Blob             `json:"contents"` // of the meta group
	Shards   []Shard          `json:"shards"`
	Logs     []Logs           `json:"logs,omitempty"` // oldest first
	// Lacks says what the cluster has and the backup does not.
	Lacks []string `json:"lacks,omitempty"`
}

// contents is what belongs to no shard.
type contents struct {
	Settings transfer.Settings `json:"settings"`
	Firmware map[string]Blob   `json:"firmware,omitempty"` // by SHA-256
}

// Shard is what a backup has of one.
type Shard struct {
	Time  time.Time `json:"time"`  // see Manifest
	Index uint64    `json:"index"` // of its last entry
	Term  uint64    `json:"term"`
	// Mark identifies the history up to that entry; nil if the nodes are of a release without marks.
	Mark *transfer.Mark `json:"mark,omitempty"`
	// Bases are snapshots, oldest first, and the log goes on from each. Only a cluster with a database has several.
	Bases    []Base `json:"bases"`
	LogBytes int64  `json:"log_bytes,omitempty"` // behind the last one
	Files    Blob   `json:"files,omitzero"`      // a list of File, which the last one counts on
	// FileBytes is the size of all of them.
	FileBytes int64 `json:"file_bytes,omitempty"`
	// Digest is what the leader's state had at the entry DigestIndex; 0: not known.
	DigestIndex uint64 `json:"digest_index,omitempty"`
	Digest      uint64 `json:"digest,omitempty"`
	Deleted     uint64 `json:"deleted,omitempty"` // see transfer.Log
	// Checksums are those of the components of the state that has the digest.
	Checksums map[string]uint32 `json:"checksums,omitempty"`
}

func (s *Shard) latest() *Base { return &s.Bases[len(s.Bases)-1] }

// Base is a snapshot of a shard.
type Base struct {
	transfer.Position
	Time     time.Time      `json:"time"`
	Round    uint64         `json:"round"`
	Deleted  uint64         `json:"deleted,omitempty"` // see transfer.Log
	Snapshot Blob           `json:"snapshot"`
	Mark     *transfer.Mark `json:"mark,omitempty"` // of its last entry
}

// File is one of the embedded store.
type File struct {
	Segment store.Segment `json:"segment"`
	Blob    Blob          `json:"blob,omitzero"` // none if it has expired
}

// Logs has entries of all shards.
type Logs struct {
	Blob  Blob   `json:"blob"`
	Round uint64 `json:"round"`           // the last one that has added to it
	Level int    `json:"level,omitempty"` // how often it was merged
}

// Bytes is about what a restore reads, without firmware.
func (m *Manifest) Bytes() (n int64) {
	for i := range m.Shards {
		n += m.Shards[i].FileBytes + m.Shards[i].latest().Snapshot.Size
	}
	for _, l := range m.Logs {
		n += l.Blob.Size
	}
	return n
}

// ID names a backup: its time, the beginning of its cluster's id, and whether it is one of a series. IDs sort by time.
type ID string

const (
	manifestFolder = "backups/"
	idTime         = "20060102T150405.000Z"
	idClusterBytes = 6
	idSeries       = "-auto"
)

func newID(at time.Time, cluster string, series bool) ID {
	id := at.UTC().Format(idTime) + "-" + shortID(cluster)
	if series {
		id += idSeries
	}
	return ID(id)
}

func shortID(cluster string) string { return cluster[:min(len(cluster), idClusterBytes)] }

// Time is when the backup was written; zero if this is no ID.
func (id ID) Time() time.Time {
	text, _, _ := strings.Cut(string(id), "-")
	at, _ := time.Parse(idTime, text)
	return at
}

func (id ID) series() bool { return strings.HasSuffix(string(id), idSeries) }

func (id ID) cluster() string {
	_, rest, _ := strings.Cut(strings.TrimSuffix(string(id), idSeries), "-")
	return rest
}

// List gives all backups, oldest first.
func (r *Repository) List(ctx context.Context) ([]ID, error) {
	names, err := r.list(ctx, manifestFolder)
	var ids []ID
	for _, name := range names {
		if id := ID(name); !id.Time().IsZero() && !strings.HasSuffix(name, ".tmp") {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids, err
}

// Manifest reads one.
func (r *Repository) Manifest(ctx context.Context, id ID) (*Manifest, error) {
	var m Manifest
	if err := r.getNamed(ctx, manifestFolder+string(id), &m); err != nil {
		return nil, fmt.Errorf("backup %s: %w", id, err)
	}
	if m.ID != id || len(m.Shards) != int(m.Cluster.Groups) || slices.ContainsFunc(m.Shards, func(s Shard) bool { return len(s.Bases) == 0 }) {
		return nil, &DamageError{r.prefix + manifestFolder + string(id), "is not a valid manifest"}
	}
	return &m, nil
}

// ErrEmpty is about a repository without a backup.
var ErrEmpty = errors.New("no backup found: check the directory, or the bucket and prefix")

// Find reads the backup with an ID, or without one the latest that was written before a time; zero is any time.
func (r *Repository) Find(ctx context.Context, id ID, before time.Time) (*Manifest, error) {
	ids, err := r.List(ctx)
	switch {
	case err != nil:
		return nil, err
	case len(ids) == 0:
		return nil, ErrEmpty
	case id != "" && !slices.Contains(ids, id):
		return nil, fmt.Errorf("backup %s not found: see sluice backup list", id)
	case id != "":
		return r.Manifest(ctx, id)
	}
	first := ids[0]
	if ids = slices.DeleteFunc(ids, func(id ID) bool { return !before.IsZero() && !id.Time().Before(before) }); len(ids) == 0 {
		return nil, fmt.Errorf("no backup is that old: the oldest is %s", first)
	}
	id = ids[len(ids)-1]
	if rival := rivalOf(ids); rival != "" {
		return nil, fmt.Errorf("two clusters have been writing backups here concurrently, most recently %s and %s: choose one with --backup", id, rival)
	}
	m, err := r.Manifest(ctx, id)
	if errors.As(err, new(*DamageError)) && len(ids) > 1 {
		err = fmt.Errorf("%w: choose an earlier backup, for example --backup %s", err, ids[len(ids)-2])
	}
	return m, err
}

// rivalFor is how long it matters that a cluster has gone on beside the one that was to replace it.
const rivalFor = time.Hour

// rivalOf is a recent backup of another cluster than the latest one's, which was written after that had begun to write.
func rivalOf(ids []ID) ID {
	last := ids[len(ids)-1]
	first := slices.IndexFunc(ids, func(id ID) bool { return id.cluster() == last.cluster() })
	for _, id := range slices.Backward(ids[first:]) {
		if id.cluster() != last.cluster() && last.Time().Sub(id.Time()) < rivalFor {
			return id
		}
	}
	return ""
}
