package host

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/sluice-iot/sluice/api/v1/transfer"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/shard"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/bucket"
	"github.com/sluice-iot/sluice/telemetry"
)

// note says what a replica has of a restore. Without one, what it has is of no use.
type note struct {
	Backup string `json:"backup"`
	Index  uint64 `json:"index,omitempty"` // of its snapshot, once that is complete
}

func noteKey(id telemetry.ShardID) string { return fmt.Sprintf("%05d.json", id) }

func (s *Service) readNote(id telemetry.ShardID) (n note) {
	var b bytes.Buffer
	if bucket.Dir(s.Dir).Get(context.Background(), noteKey(id), &b) != nil || json.Unmarshal(b.Bytes(), &n) != nil {
		return note{}
	}
	return n
}

func (s *Service) writeNote(id telemetry.ShardID, n note) error {
	b, err := json.Marshal(n)
	if err != nil {
		return err
	}
	return bucket.Dir(s.Dir).Put(context.Background(), noteKey(id), bytes.NewReader(b), int64(len(b)))
}

// foundersOf are the first replicas of a shard, also those that have been replaced since.
func foundersOf(st *meta.State, id telemetry.ShardID) (peers []string) {
	for _, node := range st.Table[id].Replicas {
		peers = append(peers, st.Founders[node])
	}
	return peers
}

// restoring is the state of a cluster that this node knows to be restored from a backup.
func (s *Service) restoring(backup string) (*meta.State, error) {
	st := s.Meta.State()
	if r := recordOf(st); !s.waiting.Load() || r == nil || r.Backup != backup || !r.Done.IsZero() {
		return nil, fmt.Errorf("the node is not restoring backup %s", backup)
	}
	return st, nil
}

var stagedMethod = noderpc.Method[string, map[telemetry.ShardID]transfer.Staged]{Name: "restore-staged", Bulk: true}

// stagedHere tells what this node has of a backup.
func (s *Service) stagedHere(ctx context.Context, backup string) (map[telemetry.ShardID]transfer.Staged, error) {
	st, err := s.restoring(backup)
	if err != nil {
		return nil, err
	}
	if (s.Files == nil) != (recordOf(st).Database) {
		return nil, errors.New("the node uses a different store type than the others: set store.database on all nodes or on none")
	}
	if err := s.checkDatabase(ctx, Isolated(st)); err != nil {
		return nil, err
	}
	out := map[telemetry.ShardID]transfer.Staged{}
	for i := range st.Table {
		id := telemetry.ShardID(i)
		if n := s.readNote(id); n.Backup == backup {
			out[id] = transfer.Staged{Files: s.filesUpTo(id), Index: n.Index}
		}
	}
	return out, nil
}

func (s *Service) filesUpTo(id telemetry.ShardID) uint64 {
	if s.Files == nil {
		return 0
	}
	return s.Files.Missing(id, math.MaxUint64)[0].From
}

// stage takes the files or the snapshot of a shard.
func (s *Service) stage(o *order, in *transfer.Reader) error {
	s.staging.RLock()
	defer s.staging.RUnlock()
	st, err := s.restoring(o.Backup)
	if err != nil {
		return err
	}
	if int(o.Shard) >= len(st.Table) || !slices.Contains(foundersOf(st, o.Shard), s.Self) {
		return fmt.Errorf("the node has no replica of shard %d", o.Shard)
	}
	if _, busy := s.busy.LoadOrStore(o.Shard, true); busy {
		return fmt.Errorf("the node is still receiving shard %d from another attempt", o.Shard)
	}
	defer s.busy.Delete(o.Shard)
	if err := s.beginStaging(o); err != nil {
		return fmt.Errorf("clear previous data of shard %d: %w", o.Shard, err)
	}
	if o.Do == writeFiles {
		return s.stageFiles(o.Shard, in)
	}
	var seed transfer.Seed
	if err := in.First(&seed); err != nil {
		return err
	}
	if have := s.filesUpTo(o.Shard); s.Files != nil && have < seed.Durable {
		return fmt.Errorf("the node has the files of shard %d up to entry %d, but the snapshot needs them up to %d", o.Shard, have, seed.Durable)
	}
	err = s.Shards.Seed(shard.Seed{Shard: o.Shard, Peers: foundersOf(st, o.Shard), Index: seed.Index, Term: seed.Term, Digest: seed.Digest}, in)
	if err != nil {
		return err
	}
	return s.writeNote(o.Shard, note{Backup: o.Backup, Index: seed.Index})
}

// beginStaging leaves of a shard only the files of this backup, and a note that says so.
func (s *Service) beginStaging(o *order) error {
	if n := s.readNote(o.Shard); n.Backup != o.Backup && s.Files != nil {
		if err := errors.Join(s.writeNote(o.Shard, note{}), s.Files.Drop(o.Shard)); err != nil {
			return err
		}
	}
	return s.writeNote(o.Shard, note{Backup: o.Backup})
}

func (s *Service) stageFiles(id telemetry.ShardID, in *transfer.Reader) error {
	for {
		var seg store.Segment
		switch {
		case !in.Next(&seg):
			return in.Err()
		case s.Files == nil || seg.Shard != id:
			return fmt.Errorf("unexpected file for shard %d", seg.Shard)
		case seg.To <= s.filesUpTo(id): // from an earlier attempt, and perhaps compacted since
		default:
			if err := s.Files.Install(context.Background(), seg, io.LimitReader(in, seg.Bytes)); err != nil {
				return err
			}
		}
	}
}
