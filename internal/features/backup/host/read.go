package host

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/hashicorp/raft"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/manifest"
	"github.com/sluice-iot/sluice/api/v1/transfer"
	"github.com/sluice-iot/sluice/cluster/blob"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/internal/auth/nodecert"
	"github.com/sluice-iot/sluice/internal/control/agreement"
	"github.com/sluice-iot/sluice/internal/control/limits"
	"github.com/sluice-iot/sluice/internal/features/firmware"
	"github.com/sluice-iot/sluice/internal/features/migration"
	"github.com/sluice-iot/sluice/internal/features/models"
	"github.com/sluice-iot/sluice/shard"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/parquet"
)

// ofTheNodes are the kinds of settings that mean nothing to other nodes: invitations, changes under way, and our own.
var ofTheNodes = []string{nodecert.Kind, "changes", migration.Kind, limits.Name, kind}

// syncMax is how long to wait for the meta group: an election takes less.
const syncMax = 5 * time.Second

// Describe leaves out the settings if they have a known version.
func (s *Service) Describe(ctx context.Context, known uint64) (d transfer.Description, err error) {
	if st := s.Meta.State(); !st.Initialized() || Pending(st) {
		return d, conflict("no cluster to back up: this node has not joined one yet, or a restore is in progress")
	}
	if s.IsolatedNode || Isolated(s.Meta.State()) {
		return d, fmt.Errorf("a backup would supersede those of the original: %w", ErrIsolated)
	}
	ctx, cancel := context.WithTimeout(ctx, syncMax)
	defer cancel()
	if err := s.Meta.Sync(ctx); err != nil {
		return d, unavailable(fmt.Errorf("read cluster settings: %w", err))
	}
	st := s.Meta.State()
	if st.Store != "" && (st.Store == agreement.Files) != (s.Files != nil) {
		return d, unavailable(errors.New("this node is switching to the cluster's store"))
	}
	d.Cluster = transfer.Cluster{ID: st.ClusterID, Origin: Origin(st), Database: s.Files == nil, Feature: st.Feature, Version: s.Version, SettingsVersion: 1}
	d.Layout = layout(st)
	if r := recordOf(st); r != nil {
		d.RestoredFrom = r.Backup
	}
	if z := st.Resize; z != nil {
		d.ResizeAttempt = z.Attempt
	}
	settings := transfer.Settings{}
	for k, docs := range st.Settings {
		if !slices.Contains(ofTheNodes, k) {
			settings[k] = docs.Texts
			d.SettingsVersion += docs.Version
			for name, text := range docs.Texts { // a sum, because maps have no order
				d.SettingsSum += xxhash.Sum64String(k + "\x00" + name + "\x00" + text)
			}
		}
	}
	if d.SettingsVersion != known {
		d.Settings, d.Firmware = settings, map[string]int64{}
		for sum, ref := range firmwareOf(st) {
			d.Firmware[sum] = ref.Size
		}
	}
	return d, nil
}

// firmwareOf includes the files of models, which share the store of firmware.
func firmwareOf(st *meta.State) map[string]blob.Ref {
	out := map[string]blob.Ref{}
	for _, ref := range models.FilesOf(st.Settings[models.Kind].Texts) {
		out[ref.SHA256] = ref
	}
	for _, text := range st.Settings[firmware.ArtefactsKind].Texts {
		var a manifest.Artefact
		if json.Unmarshal([]byte(text), &a) == nil {
			out[a.SHA256] = blob.Ref{SHA256: a.SHA256, Size: a.Size, Bucket: a.Bucket}
		}
	}
	return out
}

// ReadFirmware writes a firmware file of the backup.
func (s *Service) ReadFirmware(ctx context.Context, sum string, w io.Writer) error {
	ref, ok := firmwareOf(s.Meta.State())[sum]
	if !ok {
		return fmt.Errorf("no firmware with SHA-256 %s: %w", sum, v1.ErrNotFound)
	}
	r := s.Firmware.Open(ctx, ref)
	defer r.Close()
	out := transfer.NewWriter(w)
	_ = out.End(out.Item(struct{}{}, io.NewSectionReader(r, 0, ref.Size))) // the stream tells
	return nil
}

// logAnswer is that of a replica, which may not lead.
type logAnswer struct {
	transfer.Log
	Leads  bool   `json:"leads"`
	Leader string `json:"leader,omitempty"` // otherwise, as far as it knows
}

var logMethod = noderpc.Method[transfer.LogRequest, logAnswer]{Name: "backup-log", Bulk: true}

const (
	// leaderMax is how long a shard may be without a leader before the caller hears of it; a fail-over takes less.
	leaderMax   = 2 * time.Second
	leaderPause = 50 * time.Millisecond
	// askMax bounds one question: the digest of a large shard takes seconds.
	askMax = 30 * time.Second
	// logBytesMax is the size of a piece of the log: it shares its connection with replication.
	logBytesMax = 1 << 20
)

// ReadLog returns the log entries of a shard.
func (s *Service) ReadLog(ctx context.Context, q transfer.LogRequest) (transfer.Log, error) {
	a, _, err := s.askLeader(ctx, q)
	return a, err
}

// askLeader also tells who that is.
func (s *Service) askLeader(ctx context.Context, q transfer.LogRequest) (_ transfer.Log, peer string, err error) {
	switch st := s.Meta.State(); {
	case st.ClusterID != q.Cluster:
		return transfer.Log{}, "", conflict("this node does not belong to cluster %s, on which the backup started", q.Cluster)
	case int(q.Shard) >= len(st.Table):
		return transfer.Log{}, "", fmt.Errorf("there is no shard %d: %w", q.Shard, v1.ErrInvalid)
	}
	ctx, cancel := context.WithTimeout(ctx, askMax)
	defer cancel()
	for try, end := 0, time.Now().Add(leaderMax); ; try++ {
		if peer == "" {
			peer = s.Leader(q.Shard)
		}
		var a logAnswer
		if err = errors.New("it has no leader"); peer != "" {
			var failed error
			if a, failed = logMethod.Ask(ctx, s.Nodes, peer, q); errors.Is(failed, noderpc.ErrUnknown) {
				return a.Log, "", conflict("node %s runs an earlier version that does not support backups: upgrade it", nameOf(peer))
			} else if failed != nil {
				err = fmt.Errorf("node %s: %w", nameOf(peer), failed)
			}
		}
		if a.Leads {
			return a.Log, peer, nil
		}
		if try > 1 && time.Now().After(end) || ctx.Err() != nil {
			return a.Log, "", unavailable(fmt.Errorf("shard %d: %w", q.Shard, err))
		}
		if peer = a.Leader; peer == "" || try > 1 {
			time.Sleep(leaderPause)
		}
	}
}

func (s *Service) original(of transfer.Source) (shard.Original, error) {
	replica, ok := s.Shards.Shard(of.Shard)
	if !ok {
		return shard.Original{}, &rpc.NotLeaderError{Shard: of.Shard}
	}
	return replica.Original()
}

// nowhere is an entry that no log has: who asks for it only learns who leads.
const nowhere = 1<<64 - 1

func (s *Service) logHere(_ context.Context, q transfer.LogRequest) (a logAnswer, err error) {
	o, err := s.original(q.Source)
	if other := (*rpc.NotLeaderError)(nil); errors.As(err, &other) {
		return logAnswer{Leader: other.Leader}, nil
	}
	p := o.Machine.Progress()
	a.Leads, a.Log = true, transfer.Log{Index: q.After, Term: q.Term, End: q.Until, Deleted: s.deleted(q.Source, o)}
	if q.Until == 0 {
		if a.End = p.Applied; q.Digest {
			a.End, a.Digest, a.Checksums = o.Machine.Checksums()
		}
	} else if q.Until > p.Applied {
		return a, fmt.Errorf("entry %d is not applied", q.Until)
	}
	if a.Gone = q.After > a.End; a.Gone {
		a.Diverged = true
		return a, nil
	}
	var l raft.Log
	if l.Term = p.Term; q.After != p.Applied && q.After > 0 {
		err = o.Log.GetLog(q.After, &l)
	}
	a.Gone = q.After > 0 && l.Term != q.Term // the cluster was recovered without that entry
	a.Diverged = a.Gone && err == nil
	for err == nil && !a.Gone && a.Index < a.End && len(a.Entries) < logBytesMax {
		if err = o.Log.GetLog(a.Index+1, &l); err == nil {
			a.Index, a.Term, a.Entries = l.Index, l.Term, transfer.AppendEntry(a.Entries, entryOf(&l))
		}
	}
	if errors.Is(err, raft.ErrLogNotFound) {
		a.Gone, a.Entries, err = true, nil, nil
	}
	if err == nil && !a.Gone {
		a.Known = markAt(o, q.After)
		if a.Mark = a.Known; a.Index > q.After {
			a.Mark = markAt(o, a.Index)
		}
	}
	return a, err
}

func entryOf(l *raft.Log) transfer.Entry {
	e := transfer.Entry{Index: l.Index, Term: l.Term}
	switch l.Type {
	case raft.LogCommand:
		e.Kind, e.Data = transfer.Command, l.Data
	case raft.LogConfiguration:
		e.Kind = transfer.Counted
	default:
	}
	return e
}

// deleted is transfer.Log.Deleted.
func (s *Service) deleted(of transfer.Source, o shard.Original) uint64 {
	if s.Files == nil {
		return o.Machine.LatestDeletion()
	}
	followed, _ := s.Files.Followed(context.Background(), of.Shard) // it is in memory
	return followed
}

// ReadSnapshot writes the snapshot of a shard.
func (s *Service) ReadSnapshot(ctx context.Context, of transfer.Source, w io.Writer) error {
	return s.read(ctx, order{Do: readSnapshot, Source: of}, w)
}

// ReadFiles writes the stored files of a shard.
func (s *Service) ReadFiles(ctx context.Context, of transfer.Source, r store.Range, w io.Writer) error {
	return s.read(ctx, order{Do: readFiles, Source: of, Range: r}, w)
}

// read passes on a stream of the shard's leader. Once that has begun, it tells of errors itself.
func (s *Service) read(ctx context.Context, o order, w io.Writer) error {
	_, peer, err := s.askLeader(ctx, transfer.LogRequest{Source: o.Source, After: nowhere})
	if err != nil {
		return err
	}
	from, err := s.open(ctx, peer, o)
	if err != nil {
		return unavailable(err)
	}
	defer func() { _ = from.Close() }() // read only
	_ = copyTo(w, from)
	return nil
}

func (s *Service) sendSnapshot(of transfer.Source, w *transfer.Writer) error {
	o, err := s.original(of)
	if err != nil {
		return err
	}
	head := SnapshotHead{Deleted: s.deleted(of, o)}
	view := o.Machine.Snapshot()
	defer view.Release()
	at := view.Progress()
	head.Position = transfer.Position{Index: at.Applied, Term: at.Term, Durable: at.Durable, Watermarks: at.Watermarks}
	head.Mark = markAt(o, at.Applied)
	if s.Files != nil {
		head.Segments = s.Files.Segments(of.Shard)
	}
	if err := w.Item(head, nil); err != nil {
		return err
	}
	_, err = view.Write(w)
	return err
}

func (s *Service) sendFiles(o *order, w *transfer.Writer) error {
	if s.Files == nil {
		return errors.New("its rows are in a database")
	}
	ctx := context.Background()
	return s.Files.Export(ctx, o.Shard, o.Range, func(seg store.Segment, body io.Reader) error {
		// A whole file is passed on as it is on the disk, so one that has rotted would replace a good copy.
		if whole := slices.Contains(s.Files.Segments(o.Shard), seg); whole && body != nil {
			if err := s.Files.Verify(ctx, seg); errors.Is(err, parquet.ErrCorrupt) {
				return errors.Join(err, s.Files.SetAside(ctx, seg, err)) // and fetched from another replica
			}
		}
		return w.Item(seg, body)
	})
}
