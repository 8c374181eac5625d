package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/api/v1/transfer"
	"github.com/sluice-iot/sluice/internal/features/backup/host"
	"github.com/sluice-iot/sluice/internal/features/components"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/parquet"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/wal"
)

// memory is a bucket that fails from some request on, as for a process that has been killed.
type memory struct {
	mu      sync.Mutex
	objects map[string][]byte
	left    int          // changes that still succeed; negative: all
	putting func(string) // is told before an object is put
}

var errKilled = errors.New("killed")

func newMemory() (*memory, *Repository) {
	m := &memory{objects: map[string][]byte{}, left: -1}
	return m, Open(m, "site/", []wal.Key{{1}})
}

func (m *memory) change(do func()) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.left == 0 {
		return errKilled
	}
	m.left--
	do()
	return nil
}

func (m *memory) List(_ context.Context, prefix string) (keys []string, _ error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for key := range m.objects {
		if strings.HasPrefix(key, prefix) {
			keys = append(keys, key)
		}
	}
	return keys, nil
}

func (m *memory) Get(_ context.Context, key string, w io.Writer) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	b, ok := m.objects[key]
	if !ok {
		return fs.ErrNotExist
	}
	_, err := w.Write(b)
	return err
}

func (m *memory) Put(_ context.Context, key string, body io.Reader, _ int64) error {
	if m.putting != nil {
		m.putting(key)
	}
	b, err := io.ReadAll(body)
	return errors.Join(err, m.change(func() { m.objects[key] = b }))
}

func (m *memory) Remove(_ context.Context, key string) error {
	return m.change(func() { delete(m.objects, key) })
}

// cluster has real state machines and a real store, and a log in place of raft.
type cluster struct {
	transfer.Cluster
	t      *testing.T
	files  *parquet.Store
	shards []*replica
	now    int64
	marks  bool // it identifies its history
}

type replica struct {
	*machine.Machine
	log       []transfer.Entry // entry 1 first
	first     uint64           // of those that the log still has
	term      uint64
	away      bool
	failAfter uint64 // reading the log after this entry or a later one fails; 0: never
}

func newCluster(t *testing.T, id string) *cluster {
	files, err := parquet.Open(slog.New(slog.DiscardHandler), nil, parquet.Config{Dir: "store", FS: vfs.NewMem()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = files.Close() })
	c := &cluster{Cluster: transfer.Cluster{ID: id, Origin: id, Layout: transfer.Layout{Shards: 2, Groups: 2}, SettingsVersion: 1}, t: t, files: files}
	for i := range telemetry.ShardID(2) {
		c.shards = append(c.shards, &replica{Machine: newMachine(i), term: 1})
	}
	for _, r := range c.shards {
		r.apply(machine.FeatureEntry(machine.FeatureLevel))
	}
	c.Feature = machine.FeatureLevel
	c.work(2)
	return c
}

func testDetector() *anomaly.Detector { return anomaly.New(anomaly.DefaultParams()) }

func newMachine(id telemetry.ShardID) *machine.Machine {
	return machine.New(machine.Config{Shard: id, Detector: testDetector(), Features: components.New})
}

func (r *replica) apply(data []byte) {
	e := transfer.Entry{Index: uint64(len(r.log) + 1), Term: r.term, Kind: transfer.Command, Data: data}
	r.log = append(r.log, e)
	r.Apply([]machine.Entry{{Index: e.Index, Term: e.Term, Data: data}}, make([]any, 1))
}

// work changes the state of every shard with some entries.
func (c *cluster) work(entries int) {
	for _, r := range c.shards {
		for range entries {
			c.now++
			r.apply(machine.TimeEntry(c.now, 0))
		}
	}
}

// recover takes the last entries of a shard back, as a recovery from a replica that lags does.
func (c *cluster) recover(id telemetry.ShardID, lost int) {
	old := c.shards[id]
	r := &replica{Machine: newMachine(id), term: old.term}
	for _, e := range old.log[:len(old.log)-lost] {
		r.apply(e.Data)
	}
	c.shards[id], r.term = r, r.term+1
}

func (c *cluster) BackupDescription(context.Context, uint64) (transfer.Description, error) {
	return transfer.Description{Cluster: c.Cluster, Settings: transfer.Settings{"policies": {"p": fmt.Sprint(c.SettingsVersion), "sum": fmt.Sprint(c.SettingsSum)}}}, nil
}

func (c *cluster) BackupLog(_ context.Context, q transfer.LogRequest) (transfer.Log, error) {
	r := c.shards[q.Shard]
	if r.away || r.failAfter > 0 && q.After >= r.failAfter {
		return transfer.Log{}, errors.New("it has no leader")
	}
	l := transfer.Log{Index: q.After, Term: q.Term}
	l.End, l.Digest, l.Checksums = r.Checksums()
	if l.Gone = q.After > l.End || q.After < r.first || q.After > 0 && r.log[q.After-1].Term != q.Term; l.Gone {
		return l, nil
	}
	for _, e := range r.log[q.After:min(l.End, q.After+2)] {
		l.Index, l.Term, l.Entries = e.Index, e.Term, transfer.AppendEntry(l.Entries, e)
	}
	l.Known, l.Mark = c.mark(q.Shard, q.After), c.mark(q.Shard, l.Index)
	return l, nil
}

func (c *cluster) mark(id telemetry.ShardID, index uint64) *transfer.Mark {
	if !c.marks || index == 0 {
		return nil
	}
	return &transfer.Mark{Entries: 1, Sum: xxhash.Sum64(c.shards[id].log[index-1].Data)}
}

func stream(write func(*transfer.Writer) error) (io.ReadCloser, error) {
	var b bytes.Buffer
	w := transfer.NewWriter(&b)
	_ = w.End(write(w))
	return io.NopCloser(&b), nil
}

// BackupSnapshot counts on all files of the store, whatever the machine has flushed.
func (c *cluster) BackupSnapshot(_ context.Context, of transfer.Source) (io.ReadCloser, error) {
	view := c.shards[of.Shard].Snapshot()
	defer view.Release()
	head := host.SnapshotHead{Position: transfer.Position{Index: view.Progress().Applied, Term: view.Progress().Term}, Segments: c.files.Segments(of.Shard)}
	head.Mark, head.Watermarks = c.mark(of.Shard, head.Index), view.Progress().Watermarks
	if n := len(head.Segments); n > 0 {
		head.Durable = head.Segments[n-1].To
	}
	return stream(func(w *transfer.Writer) error {
		err := w.Item(head, nil)
		_, failed := view.Write(w)
		return errors.Join(err, failed)
	})
}

func (c *cluster) BackupFiles(ctx context.Context, of transfer.Source, r transfer.Range) (io.ReadCloser, error) {
	return stream(func(w *transfer.Writer) error {
		return c.files.Export(ctx, of.Shard, store.Range(r), func(seg store.Segment, body io.Reader) error { return w.Item(seg, body) })
	})
}

func (c *cluster) BackupFirmware(context.Context, string) (io.ReadCloser, error) {
	return nil, errors.ErrUnsupported
}

// flush adds a file with one row to shard 0, and lets the log go, so that the next backup takes a snapshot.
func (c *cluster) flush() {
	from := uint64(len(c.files.Segments(0)))
	b := &telemetry.Batch{From: from, To: from + 1, Messages: 1, Devices: []string{"d"}, Sensors: []string{"t"}, Rows: []telemetry.Row{{Time: 1e15 + c.now, Received: 1e15 + c.now}}}
	if _, err := c.files.Write(c.t.Context(), b); err != nil {
		c.t.Fatal(err)
	}
	c.work(1)
	c.shards[0].first = uint64(len(c.shards[0].log))
}

func (c *cluster) backUp(w *Writer) *Manifest {
	c.t.Helper()
	made, err := w.Backup(c.t.Context(), c)
	if err != nil {
		c.t.Fatal(err)
	}
	return made.Manifest
}

// isIn wants the latest backup of a repository to be the cluster as it is now.
func (c *cluster) isIn(repo *Repository) {
	c.t.Helper()
	m, err := repo.Find(c.t.Context(), "", time.Time{})
	if err != nil {
		c.t.Fatal(err)
	}
	v, err := repo.Verify(c.t.Context(), m, nil)
	if err != nil || len(v.Problems) > 0 {
		c.t.Fatalf("backup %s: %q, %v", m.ID, v.Problems, err)
	}
	for i, r := range c.shards {
		index, digest := r.Digest()
		if got := v.Shards[i]; got.Index != index || got.Digest != fmt.Sprintf("%016x", digest) || got.Files != len(c.files.Segments(telemetry.ShardID(i))) {
			c.t.Fatalf("shard %d is %+v in the backup, and has the digest %016x at %d", i, got, digest, index)
		}
	}
}
