package host

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"time"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/telemetry"
)

// A restored cluster has two documents of this kind.
const (
	kind           = "restore"
	originDocument = "origin"
	recordDocument = "record"
)

// record is what a cluster was restored from, or is being.
type record struct {
	Backup   string `json:"backup"`
	Cluster  string `json:"cluster,omitempty"` // of the backup; releases up to 0e649e7 do not record it
	Database bool   `json:"database,omitempty"`
	// Meanings is the compatibility setting that the level of the backup implies.
	Meanings string `json:"meanings,omitempty"`
	// Hold is the time of the hold that the shards begin with, in microseconds; 0 for none.
	Hold int64 `json:"hold,omitempty"`
	// Done is when it was let start; zero until then.
	Done time.Time `json:"done,omitzero"`
	// Indexes are the entries that the shards began behind.
	Indexes []uint64 `json:"indexes,omitempty"`
}

func (r *record) text() string {
	b, _ := json.Marshal(r) // numbers and texts
	return string(b)
}

// recordOf is nil for a cluster that was not restored.
func recordOf(st *meta.State) *record {
	text := st.Settings[kind].Texts[recordDocument]
	if text == "" {
		return nil
	}
	var r record
	_ = json.Unmarshal([]byte(text), &r) // one that cannot be read is not done
	return &r
}

// Pending reports whether a cluster is being restored.
func Pending(st *meta.State) bool {
	r := recordOf(st)
	return r != nil && r.Done.IsZero()
}

// RestoredAt is the time at which a cluster was restored, or zero.
func RestoredAt(st *meta.State) time.Time {
	if r := recordOf(st); r != nil {
		return r.Done
	}
	return time.Time{}
}

// Origin is the id that a cluster had before it was first restored, or its own. Digests of passwords are salted with it.
func Origin(st *meta.State) string {
	if origin := st.Settings[kind].Texts[originDocument]; origin != "" {
		return origin
	}
	return st.ClusterID
}

// Waits says why this node does not start, "" if no restore is the reason.
func (s *Service) Waits() string {
	if st := s.Meta.State(); s.waiting.Load() && Pending(st) {
		return fmt.Sprintf("backup %s is being restored: if `sluice backup restore` has stopped, run it again", recordOf(st).Backup)
	}
	return ""
}

// Wait returns when the cluster is not being restored, which is at once as a rule.
func (s *Service) Wait(ctx context.Context) error {
	for {
		changed := s.Meta.Watch()
		if !Pending(s.Meta.State()) {
			break
		}
		if !s.waiting.Swap(true) {
			s.logger.Info("waiting until the cluster is restored")
		}
		select {
		case <-ctx.Done():
			s.waiting.Store(false)
			return ctx.Err()
		case <-changed:
		}
	}
	s.staging.Lock()
	defer s.staging.Unlock()
	s.waiting.Store(false)
	r := recordOf(s.Meta.State())
	if s.restored.Store(r); r == nil {
		return nil
	}
	return os.RemoveAll(s.Dir)
}

// RestoredFrom returns the cluster that a shard was restored from and the last entry of its backup; "" if there is none.
func (s *Service) RestoredFrom(shard telemetry.ShardID) (cluster string, index uint64) {
	if r := s.restored.Load(); r != nil && int(shard) < len(r.Indexes) {
		return r.Cluster, r.Indexes[shard]
	}
	return "", 0
}
