package backup

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/api/v1/transfer"
	"github.com/sluice-iot/sluice/internal/features/components"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry"
)

// replay is the state of a shard at the end of a backup.
type replay struct {
	*machine.Machine
	logs      *spool
	applied   []appliedEntry // ascending
	unflushed bool           // flushed rows were kept pending
	outcome
}

// outcome describes the state after a log was applied as the shard applied it.
type outcome struct {
	index, digest uint64
	sums          machine.Checksums
	counts        readings.Counts
	rejected      map[uint64]bool // entries that depend on flushes and had no effect, by index
	// compared says that the state had the digest that the leader's had, where the backup has one.
	compared bool
}

type appliedEntry struct {
	index uint64
	data  extent
}

// Data implements machine.Log.
func (p *replay) Data(index, _ uint64) ([]byte, error) {
	i, ok := slices.BinarySearchFunc(p.applied, index, func(e appliedEntry, index uint64) int { return cmp.Compare(e.index, index) })
	if !ok {
		return nil, fmt.Errorf("entry %d is not in the backup", index)
	}
	return p.logs.read(p.applied[i].data)
}

// Holds implements machine.Log.
func (*replay) Holds(uint64, uint64) (uint64, bool) { return 0, false }

// readable refuses a backup whose logs this program would take for something else.
func (m *Manifest) readable() error {
	if m.Cluster.Feature > feature.Latest {
		return fmt.Errorf("backup %s was created by version %s (feature level %d), which is newer than this program (%d): use that version", m.ID, m.Cluster.Version, m.Cluster.Feature, feature.Latest)
	}
	return nil
}

// spillEvery is how many entries may pass before the machine moves to disk what it has no room for.
const spillEvery = 256

// replay applies the log of a shard to one of its snapshots. The caller closes the result.
//
// flushed is nil, or the outcome of such a replay. Then the rows that a database has got since the snapshot stay pending, and the
// state must be the same in everything else.
func (r *Repository) replay(ctx context.Context, m *Manifest, logs *spool, id telemetry.ShardID, base *Base, flushed *outcome) (*replay, error) {
	p, s := &replay{logs: logs, unflushed: flushed != nil}, &m.Shards[id]
	if p.rejected = map[uint64]bool{}; p.unflushed {
		p.outcome = *flushed
	}
	p.Machine = machine.New(machine.Config{Shard: id, Detector: anomaly.New(anomaly.DefaultParams()), Features: components.New, Log: p, Dir: os.TempDir(), History: m.Cluster.Database})
	p.Bound(machine.Share(shardsAtOnce))
	from := r.readBlob(ctx, base.Snapshot)
	_, err := p.Restore(from, func(uint64) {})
	if err = cmp.Or(from.err, err); err == nil {
		err = p.compare(s, base.Index)
	}
	if err == nil {
		err = logs.each(id, base.Index, s.Index, func(e *transfer.Entry, data extent) error {
			if e.Kind == transfer.Unseen {
				return nil
			}
			p.applied = append(p.applied, appliedEntry{e.Index, data})
			if err := p.apply(e); err != nil {
				return fmt.Errorf("apply entry %d: %w", e.Index, err)
			}
			if len(p.applied)%spillEvery == 0 {
				if err := cmp.Or(ctx.Err(), p.Spill()); err != nil {
					return err
				}
			}
			return p.compare(s, e.Index)
		})
	}
	if err == nil {
		err = p.finish()
	}
	if err != nil {
		p.Close()
		return nil, err
	}
	return p, nil
}

func (p *replay) apply(e *transfer.Entry) error {
	entry := machine.Entry{Index: e.Index, Term: e.Term, Data: bytes.Clone(e.Data), Own: e.Kind == transfer.Counted}
	depends := !entry.Own && machine.DependsOnFlush(e.Data)
	if depends && p.unflushed {
		if entry.Own = p.rejected[e.Index]; !entry.Own {
			return p.ApplyUnflushed(entry)
		}
	}
	answers := make([]any, 1)
	p.Apply([]machine.Entry{entry}, answers)
	if _, failed := answers[0].(error); failed && depends {
		p.rejected[e.Index] = true
	}
	return nil
}

// compare checks the state against its leader's, if the backup has recorded that at this entry.
func (p *replay) compare(s *Shard, index uint64) error {
	if p.unflushed || index != s.DigestIndex || index == 0 {
		return nil
	}
	if p.index, p.digest, p.sums = p.Checksums(); p.digest != s.Digest {
		where := ""
		if len(s.Checksums) > 0 {
			where = ": they differ in " + strings.Join(p.sums.Differing(s.Checksums), ", ")
		}
		return fmt.Errorf("its state digest is %016x at entry %d, but the leader's was %016x%s", p.digest, index, s.Digest, where)
	}
	p.compared = true
	return nil
}

// finish records the outcome, or compares the state with it.
func (p *replay) finish() error {
	if p.unflushed {
		if names := p.ChecksumsAfterFlush(p.counts).Differing(p.sums); len(names) > 0 {
			return fmt.Errorf("after adding the rows missing from the database, its state differs from the backup in %s", strings.Join(names, ", "))
		}
		return nil
	}
	if p.counts = p.Counts(); p.sums == nil || p.index != p.Progress().Applied {
		p.index, p.digest, p.sums = p.Checksums()
	}
	return nil
}
