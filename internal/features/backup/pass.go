package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/api/v1/transfer"
	"github.com/sluice-iot/sluice/internal/features/backup/host"
	"github.com/sluice-iot/sluice/internal/features/components"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// shardsAtOnce are worked on. Each takes three parts of a blob in memory, and in a restore its state.
	shardsAtOnce = 4
	// A shard gets a new snapshot when its log has outgrown the last one, so that a restore applies little.
	logBytesMin, logRatio = 4 << 20, 4
	// Of a series, a snapshot lasts at least baseAgeMin. One with a log behind it lasts baseAge, so that old blobs of logs can go,
	// and any other baseAgeMax, so that files that have expired can.
	baseAgeMin, baseAge, baseAgeMax = 5 * time.Minute, time.Hour, 24 * time.Hour
	// databaseLag is how far the copy of a database may be behind a backup: so long an earlier snapshot is kept, with its log.
	databaseLag = 15 * time.Minute
)

// pass reads every shard once.
type pass struct {
	repo    *Repository
	cluster Source
	newest  ID // of the repository
	m       *Manifest
	logs    logsWriter
	// diverged is set, by shard, where the log does not continue the history of the draft.
	diverged []bool
	// recent says that a database may be as far behind as the draft, so a shard that is not in the draft is copied from its first entry.
	recent bool
}

func (p *pass) source(id telemetry.ShardID) transfer.Source {
	return transfer.Source{Cluster: p.m.Cluster.ID, Shard: id}
}

// pass returns the draft as the cluster is now. n counts the passes of a backup from 1.
func (w *Writer) pass(ctx context.Context, cluster Source, d *transfer.Description, began time.Time, n int) (*Manifest, error) {
	if len(w.draft.Shards) > int(d.Groups) { // rolled back to before a split: the logs have pieces of shards that are gone
		w.forgetLogs()
	}
	m := &Manifest{Cluster: d.Cluster, Key: w.repo.fingerprint(), Round: w.draft.Round + 1, Contents: w.draft.Contents, Shards: make([]Shard, d.Groups), Logs: slices.Clone(w.draft.Logs)}
	copy(m.Shards, w.draft.Shards)
	m.Time = began.UTC()
	if err := w.copyContents(ctx, cluster, d, m); err != nil {
		return nil, err
	}
	p := &pass{repo: w.repo, cluster: cluster, newest: w.newest, m: m, logs: logsWriter{out: w.repo.newBlob(ctx)}, diverged: make([]bool, len(m.Shards))}
	p.recent = m.Cluster.Database && len(w.draft.Shards) > 0 && len(w.draft.Shards[0].Bases) > 0 && began.Sub(w.draft.Time) <= databaseLag
	renew, errs := w.renewals(m, n), make([]error, len(m.Shards))
	var all errgroup.Group
	var done atomic.Int64
	all.SetLimit(shardsAtOnce)
	for i := range m.Shards {
		digest := n > 1
		if w.opt.Series {
			digest = uint64(i) == m.Round%uint64(len(m.Shards))
		}
		all.Go(func() error {
			s := m.Shards[i]
			if errs[i] = p.shard(ctx, telemetry.ShardID(i), &s, renew[i], digest); errs[i] == nil {
				m.Shards[i] = s
			}
			if w.opt.Progress != nil {
				w.opt.Progress(int(done.Add(1)), len(m.Shards))
			}
			return nil
		})
	}
	_ = all.Wait() // the errors are in errs
	for i, diverged := range p.diverged {
		if id := telemetry.ShardID(i); diverged && !slices.Contains(w.diverged, id) {
			w.diverged = append(w.diverged, id)
		}
	}
	logs, err := p.logs.out.end()
	if err != nil {
		return nil, err
	}
	if logs.Size > 0 {
		m.Logs = append(m.Logs, Logs{Blob: logs, Round: m.Round})
	}
	if errors.Join(errs...) != nil {
		if err := w.holdCheckpoints(ctx, m); err != nil {
			return nil, err
		}
	}
	if err := w.judge(ctx, m, errs); err != nil {
		w.salvage(m, errs)
		return nil, err
	}
	w.salvaged = time.Time{}
	return m, w.repo.tidyLogs(ctx, m)
}

// forgetLogs makes every shard begin with a new snapshot. Files are still shared.
func (w *Writer) forgetLogs() {
	draft := *w.draft
	draft.Logs, draft.Shards = nil, nil
	for _, s := range w.draft.Shards {
		draft.Shards = append(draft.Shards, Shard{Files: s.Files, FileBytes: s.FileBytes})
	}
	w.draft = &draft
}

// salvageMax is how long blobs that are in no backup are built on. Pruning takes them after a week.
const salvageMax = 24 * time.Hour

// salvage keeps what a pass has copied that gives no backup. Else each try would copy all shards again for one that is away.
func (w *Writer) salvage(m *Manifest, errs []error) {
	if w.salvaged.IsZero() {
		w.salvaged = time.Now()
	} else if time.Since(w.salvaged) > salvageMax {
		w.draft, w.salvaged = nil, time.Time{}
		return
	}
	for i, err := range errs {
		if err != nil && !m.Cluster.Continues(w.draft.Cluster.Layout) {
			m.Shards[i].Bases = nil // it has other devices now
		}
	}
	w.draft = m
}

// judge notes the shards that were not read, or says why there is no backup without them.
func (w *Writer) judge(ctx context.Context, m *Manifest, errs []error) error {
	failed, first := 0, error(nil)
	for i, err := range errs {
		if s := &m.Shards[i]; err != nil {
			err, w.failed[i] = fmt.Errorf("shard %d: %w", i, err), time.Now()
			if len(s.Bases) == 0 || !m.Cluster.Continues(w.draft.Cluster.Layout) || errors.As(err, new(*DamageError)) {
				return err
			}
			if failed++; first == nil {
				first = err
			}
			if s.Time.Before(m.Time) {
				m.Time = s.Time
			}
		}
	}
	if failed == len(errs) || ctx.Err() != nil {
		return cmp.Or(ctx.Err(), first)
	}
	if failed > 0 {
		m.Lacks = append(m.Lacks, fmt.Sprintf("changes made in %d of %d shards since %s: %v", failed, len(errs), m.Time.Format(time.RFC3339), first))
	}
	return nil
}

// renewals says which shards get a snapshot although their logs may do.
func (w *Writer) renewals(m *Manifest, n int) []bool {
	out, due := make([]bool, len(m.Shards)), []int(nil)
	for i := range m.Shards {
		s := &m.Shards[i]
		if len(s.Bases) == 0 || m.Time.Sub(w.failed[i]) < baseAgeMin {
			continue
		}
		base := s.latest()
		age := m.Time.Sub(base.Time)
		deleted, outgrown := s.Deleted > base.Deleted, s.LogBytes > max(logBytesMin, logRatio*base.Snapshot.Size)
		old := age >= baseAgeMax || age >= baseAge && s.Index > base.Index
		if !w.opt.Series {
			out[i] = n == 1 && (old || outgrown) || n == 2 && deleted
		} else if n == 1 && (old || age >= baseAgeMin && (deleted || outgrown)) {
			due = append(due, i)
		}
	}
	// A series takes the oldest ones, and just enough of them to get round within baseAge.
	slices.SortStableFunc(due, func(a, b int) int { return m.Shards[a].latest().Time.Compare(m.Shards[b].latest().Time) })
	since := max(0, min(m.Time.Sub(w.draft.Time), baseAge))
	for _, i := range due[:min(len(due), 1+int(time.Duration(len(out))*since/baseAge))] {
		out[i] = true
	}
	return out
}

// shard brings s up to date.
func (p *pass) shard(ctx context.Context, id telemetry.ShardID, s *Shard, renew, digest bool) error {
	s.Bases = slices.Clone(s.Bases)
	for len(s.Bases) > 1 && time.Since(s.Bases[1].Time) > databaseLag {
		s.Bases = s.Bases[1:]
	}
	if len(s.Bases) == 0 && p.recent {
		if err := p.beginEmpty(ctx, id, s); err != nil {
			return err
		}
		renew = true
	}
	if renew || len(s.Bases) == 0 {
		if err := p.snapshot(ctx, id, s); err != nil {
			return err
		}
	}
	unmarked := s.Mark == nil
	gone, err := p.follow(ctx, id, s, digest)
	if err == nil && !gone && unmarked && s.Mark != nil && s.latest().Round != p.m.Round {
		// The parent is of a release without marks, so it may be of another history.
		if err = p.snapshot(ctx, id, s); err != nil {
			return err
		}
		gone, err = p.follow(ctx, id, s, digest)
	}
	if gone && s.latest().Round != p.m.Round {
		if err = p.snapshot(ctx, id, s); err != nil {
			return err
		}
	}
	if gone { // what has been taken in this pass is as new as it has to be
		s.beginAtLatest()
		_, err = p.follow(ctx, id, s, digest)
	}
	return err
}

// beginEmpty gives a shard that a split has added the state before its first entry as a base. Its first snapshot alone would need
// a database from after the split.
func (p *pass) beginEmpty(ctx context.Context, id telemetry.ShardID, s *Shard) error {
	empty := machine.New(machine.Config{Shard: id, Detector: anomaly.New(anomaly.DefaultParams()), Features: components.New})
	defer empty.Close()
	view := empty.Snapshot()
	defer view.Release()
	var snapshot bytes.Buffer
	if _, err := view.Write(&snapshot); err != nil {
		return err
	}
	blob, err := p.repo.putBlob(ctx, &snapshot)
	s.Bases = []Base{{Time: time.Now().UTC(), Round: p.m.Round, Snapshot: blob}}
	s.beginAtLatest()
	return err
}

// beginAtLatest gives up all but the latest snapshot.
func (s *Shard) beginAtLatest() {
	base := *s.latest()
	s.Bases, s.Time, s.Index, s.Term, s.LogBytes = []Base{base}, base.Time, base.Index, base.Term, 0
	s.Mark, s.DigestIndex, s.Digest, s.Checksums = base.Mark, 0, 0, nil
}

// snapshot adds a base, and the files that it counts on.
func (p *pass) snapshot(ctx context.Context, id telemetry.ShardID, s *Shard) error {
	base := Base{Time: time.Now().UTC(), Round: p.m.Round}
	body, err := p.cluster.BackupSnapshot(ctx, p.source(id))
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }() // read only
	var head host.SnapshotHead
	in := transfer.NewReader(body)
	if err := in.First(&head); err != nil {
		return err
	}
	if _, _, err := compareFiles(nil, head.Segments, head.Durable); err != nil && !p.m.Cluster.Database {
		return err // before anything is written in vain
	}
	base.Position, base.Deleted, base.Mark = head.Position, head.Deleted, head.Mark
	if base.Snapshot, err = p.repo.putBlob(ctx, in); err != nil {
		return err
	}
	if p.m.Cluster.Database {
		s.Files, s.FileBytes = Blob{}, 0
	} else if err := p.copyFiles(ctx, id, s, head.Segments, head.Durable); err != nil {
		return err
	}
	earlier := p.m.Cluster.Database && len(s.Bases) > 0 && time.Since(s.Time) <= databaseLag
	if s.Bases, s.LogBytes = append(s.Bases, base), 0; !earlier {
		s.beginAtLatest()
	}
	return nil
}

// follow copies the log of a shard, unless that does not go on from what s has.
func (p *pass) follow(ctx context.Context, id telemetry.ShardID, s *Shard, digest bool) (gone bool, err error) {
	q, began := transfer.LogRequest{Source: p.source(id), Digest: digest}, time.Now().UTC()
	for first := true; first || s.Index < q.Until; first = false {
		q.After, q.Term = s.Index, s.Term
		got, err := p.cluster.BackupLog(ctx, q)
		if err != nil {
			return false, err
		}
		if same, diverged := s.Mark.Compare(got.Known); got.Gone || !same {
			p.diverged[id] = p.diverged[id] || diverged || got.Diverged
			return true, nil
		}
		if err := p.logs.add(piece{id, p.m.Round, got.Index, got.Entries}); err != nil {
			return false, err
		}
		if first && digest {
			s.DigestIndex, s.Digest, s.Checksums = got.End, got.Digest, got.Checksums
		}
		q.Until, s.Index, s.Term, s.Mark, s.Deleted = got.End, got.Index, got.Term, got.Mark, got.Deleted
		s.LogBytes += int64(len(got.Entries))
	}
	s.Time = began
	return false, nil
}
