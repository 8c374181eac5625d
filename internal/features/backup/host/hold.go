package host

import (
	"time"

	"github.com/sluice-iot/sluice/api/v1/transfer"
	"github.com/sluice-iot/sluice/cluster/meta"
	holdstate "github.com/sluice-iot/sluice/internal/features/hold/state"
)

func (s *Service) now() int64 {
	if s.Now == nil {
		return time.Now().UnixMicro()
	}
	return s.Now()
}

// Paused reports whether a restored cluster leaves other systems alone until it is resumed.
func Paused(st *meta.State) bool {
	if Pending(st) {
		return recordOf(st).Hold != 0
	}
	return holdstate.Parse(st.Settings[holdstate.Name].Texts[holdstate.Name]).PausesOutside()
}

// holdFor returns record.Hold. A restore that continues keeps it, because some shards may have it already.
func (s *Service) holdFor(begun *record, q *transfer.Restore) (int64, error) {
	switch continues := begun != nil && begun.Backup == q.Backup; {
	case continues && begun.Hold != 0 && !q.Hold:
		return 0, conflict("this restore was begun with a hold: continue without --keep-commands, or empty the data directories")
	case continues && begun.Hold == 0 && q.Hold:
		return 0, conflict("this restore was begun without a hold, as with --keep-commands: continue in the same way, or empty the data directories")
	case continues:
		return begun.Hold, nil
	case q.Hold:
		return s.now(), nil
	}
	return 0, nil
}

// addHold adds the hold of a restore to its settings, and returns the notes about it.
func (s *Service) addHold(settings transfer.Settings, r *record) []string {
	if r.Hold == 0 {
		return nil
	}
	// Shadows know the time of a value only to the second, so none may be written in the second of the hold.
	next := time.UnixMicro(r.Hold).Truncate(time.Second).Add(time.Second)
	time.Sleep(min(next.Sub(time.UnixMicro(s.now())), time.Second))
	settings[holdstate.Name] = map[string]string{holdstate.Name: holdstate.Record{Since: r.Hold, Cause: holdstate.Restore, Outside: true}.Text()}
	return []string{"jobs, rollouts, actions of rules, desired states and messages from the backup do not act on devices, " +
		"and sources, sinks, receivers and uploads to buckets wait: " +
		"review them with `sluice cluster resume`"}
}

// keepClosed closes the cluster of a backup if the node is configured to begin closed, and returns the notes about it.
func (s *Service) keepClosed(settings transfer.Settings) (notes []string) {
	for kind, documents := range s.Closed {
		if settings[kind][kind] != documents.Texts[kind] {
			settings[kind] = documents.Texts
			notes = []string{"the backup is of an open cluster, but cluster.init_closed is set, so the restored cluster is closed: " +
				"devices and users need credentials; see `sluice cluster security --help`"}
		}
	}
	return notes
}
