package lineage

import (
	"maps"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/telemetry"
)

// Log describes the log of a shard whose leader is about to use a database.
type Log struct {
	History History // empty below feature level 9
	Term    uint64
	// Inherited is the last entry that earlier leaders can have flushed. It is used for a database without a History.
	Inherited uint64
	Flushed   telemetry.Watermarks // according to the log
	Forks     Forks
	Now       time.Time
}

// Forks is a log's memory of the rows that its database has from other histories.
type Forks struct {
	// Until is when the latest of those histories had ended, in microseconds; 0 if there is none.
	Until int64
	// Stored are the ends of the related ones. Nothing can refill their rows, so a database that loses them raises an alarm.
	Stored []Position
}

// forksMax bounds Forks.Stored.
const forksMax = 8

// Equal reports whether two are the same.
func (f Forks) Equal(other Forks) bool {
	return f.Until == other.Until && slices.Equal(f.Stored, other.Stored)
}

// Append encodes them for an entry or a snapshot.
func (f Forks) Append(b []byte) []byte {
	b = wire.AppendUint(wire.AppendInt(b, f.Until), uint64(len(f.Stored)))
	for _, p := range f.Stored {
		b = wire.AppendUint(wire.AppendInt(b, int64(p.Timeline)), p.Index)
	}
	return b
}

// ReadForks decodes the output of Forks.Append. Errors are left in r.
func ReadForks(r *wire.Reader) Forks {
	f := Forks{Until: r.Int()}
	for range r.Count(2) {
		f.Stored = append(f.Stored, Position{ID(r.Int()), r.Uint()})
	}
	return f
}

// Branch is a history, and the part of it that a database has stored.
type Branch struct {
	History History              `json:"history,omitempty"`
	Stored  telemetry.Watermarks `json:"stored,omitzero"`
}

// Record is the lineage of one shard of one cluster in a database.
type Record struct {
	// Owner is the history that the watermarks refer to. Its History is empty until a leader has claimed the shard.
	Owner Branch `json:"owner"`
	// Abandoned are earlier owners that diverged, oldest first. Their rows remain, so a log may return to one.
	Abandoned []Branch `json:"abandoned,omitempty"`
	// Loss is the latest divergence, until an operator accepts it.
	Loss *Loss `json:"loss,omitempty"`
	// Recovered is set by `cluster recover`: the operator has accepted the next divergence in advance.
	Recovered bool `json:"recovered,omitempty"`
}

// abandonedMax bounds Record.Abandoned. A return to an older branch is refilled from the log, like a restored database.
const abandonedMax = 4

// Loss describes entries that a database has stored and a log lacks.
type Loss struct {
	Fork     uint64    `json:"fork"`   // last entry that both have
	Stored   uint64    `json:"stored"` // last entry of the other history in the database
	Detected time.Time `json:"detected"`
	// Concurrent is set if the other history began while this log had its current leader: a copy of the cluster is running.
	Concurrent bool `json:"concurrent,omitempty"`
	// Restored is set if the other history is that of the cluster whose backup this log continues.
	Restored bool `json:"restored,omitempty"`
	// Rows is set if the database has lost rows of another history, up to Stored. Fork is not known then.
	Rows bool `json:"rows,omitempty"`
}

// Plan is the result of comparing a log with a database.
type Plan struct {
	// Record replaces the cluster's record. Record.Owner.Stored are the new watermarks.
	Record Record
	// Diverged is set if the cluster's watermarks referred to another history, which equals the log up to Fork.
	Diverged bool
	Fork     uint64
	// Foreign is set if the database may have readings that the log does not know, and that devices may send again.
	Foreign bool
	// Forks replace those of the log.
	Forks Forks
	// Ancestors are the clusters that this one was restored from, each with the last entry in common.
	Ancestors map[string]uint64
}

// Reconcile compares a log with the record of its cluster and with those of other clusters in the same database, by cluster id.
// The new watermarks cover exactly the entries of this log that the database is known to have.
func Reconcile(log Log, own Record, others map[string]Record) Plan {
	p := Plan{Record: own}
	stored, claimed := own.Owner.Stored, len(own.Owner.History) > 0
	if p.Fork, p.Diverged = log.compare(own.Owner); p.Diverged {
		stored = clip(stored, p.Fork)
		p.abandon(log, own)
	}
	if p.Diverged || !claimed {
		if inherited, ok := p.inherit(log, own, others); ok && !claimed {
			stored = inherited // the watermarks that a restore has set are an estimate
		} else if both, ok := stored.Union(inherited); ok {
			stored = both
		}
	}
	p.Foreign = p.Diverged || !claimed && len(others) > 0
	p.Record.Owner, p.Record.Recovered = Branch{log.History, stored}, false
	p.trackForks(log, own, others)
	return p
}

// trackForks checks that the database still has the rows of other histories that the log remembers, and lists the present ones.
func (p *Plan) trackForks(log Log, own Record, others map[string]Record) {
	var foreign []Branch
	for _, cluster := range slices.Sorted(maps.Keys(others)) {
		foreign = append(foreign, others[cluster].branches()...)
	}
	for _, want := range log.Forks.Stored {
		if !slices.ContainsFunc(append(own.branches(), foreign...), func(b Branch) bool { return b.covers(want) }) {
			p.Record.Loss = &Loss{Stored: want.Index, Detected: log.Now.UTC(), Rows: true}
		}
	}
	if p.Forks.Until = log.Forks.Until; p.Foreign {
		p.Forks.Until = max(p.Forks.Until, log.Now.UnixMicro())
	}
	for i, b := range append(foreign, p.Record.Abandoned...) {
		at := Position{b.History.Latest().ID, end(b.Stored)}
		fork, related := log.History.Fork(b.History)
		// A history that this cluster has abandoned shares no timeline with a log that was rolled back to before its first one.
		ours := i >= len(foreign) || slices.Contains(log.Forks.Stored, at)
		if !related && !ours || at.Index <= fork {
			continue
		}
		p.Forks.Stored = append(p.Forks.Stored, at)
		if restored := i < len(foreign) && len(own.Owner.History) == 0; restored && p.Record.Loss == nil && !slices.Contains(log.Forks.Stored, at) {
			p.Record.Loss = &Loss{Fork: fork, Stored: at.Index, Detected: log.Now.UTC(), Restored: true}
		}
	}
	p.Forks.Stored = p.Forks.Stored[max(0, len(p.Forks.Stored)-forksMax):]
}

// covers reports whether a branch is stored up to a position, or beyond it.
func (b Branch) covers(p Position) bool {
	_, ok := b.History.end(p.Timeline)
	return (ok || len(b.History) == 0 && p.Timeline == unnamed) && end(b.Stored) >= p.Index
}

// compare reports whether a branch has diverged from the log, and after which entry.
func (l Log) compare(b Branch) (fork uint64, diverged bool) {
	at := b.position()
	fork, related := l.History.Fork(b.History)
	if !related {
		fork = l.flushedBeforeFork(b.History)
	}
	if at.Timeline == 0 {
		return fork, at.Index > l.Inherited
	}
	// A timeline that the log has forgotten may be an abandoned one, unless the database has exactly the log's watermarks.
	forgotten := !related && l.History.predates(at.Index) && b.Stored != l.Flushed
	return fork, forgotten || l.History.Diverges(at)
}

// flushedBeforeFork returns an index that the database had reached before the log parted from a history with no common timeline.
// If the log has flushed entries of a timeline that the other history never had, its watermark is past the fork, and the index is 0.
func (l Log) flushedBeforeFork(other History) uint64 {
	flushed := end(l.Flushed)
	for _, t := range l.History {
		mayBeShared := other.predates(t.First) && t.Began <= other[0].Began
		if flushed >= t.First && !mayBeShared {
			return 0
		}
	}
	return flushed
}

// position returns the latest entry of a branch that its database knows.
func (b Branch) position() Position {
	latest := b.History.Latest()
	return Position{latest.ID, max(end(b.Stored), latest.First)}
}

// Matches reports whether watermarks that were written under a timeline certainly refer to this log. If not, Reconcile decides.
func (l Log) Matches(owner ID, stored telemetry.Watermarks) bool {
	if len(l.History) == 0 {
		return owner == 0 && end(stored) <= l.Inherited
	}
	last, ok := l.History.end(owner)
	return ok && end(stored) <= last
}

// unnamed is the timeline of an abandoned history that had none, because it was written below feature level 9.
const unnamed ID = 1

// abandon retires the owner of a record that has diverged.
func (p *Plan) abandon(log Log, own Record) {
	kept := slices.DeleteFunc(slices.Clone(own.Abandoned), func(b Branch) bool {
		return !own.Owner.History.Diverges(b.position()) // the owner has continued it
	})
	if len(own.Owner.History) > 0 {
		kept = append(kept, own.Owner)
	} else {
		kept = append(kept, Branch{History{{ID: unnamed}}, own.Owner.Stored})
	}
	p.Record.Abandoned = kept[max(0, len(kept)-abandonedMax):]
	// A shard that a resize has just created has lost nothing, even if the other history had one with its number.
	if created := len(log.History) == 1 && end(log.Flushed) == 0; own.Recovered || created {
		return
	}
	concurrent := slices.ContainsFunc(own.branches(), func(b Branch) bool {
		_, ok := b.History.end(log.History.Latest().ID)
		return ok
	})
	p.Record.Loss = &Loss{Fork: p.Fork, Stored: end(own.Owner.Stored), Detected: log.Now.UTC(), Concurrent: concurrent}
}

func (r Record) branches() []Branch { return append(slices.Clone(r.Abandoned), r.Owner) }

// inherit returns the entries of the log that were stored under abandoned branches and under other clusters, or false if
// none of them shares a timeline with it.
func (p *Plan) inherit(log Log, own Record, others map[string]Record) (stored telemetry.Watermarks, found bool) {
	add := func(branches []Branch) (latest uint64, related bool) {
		for _, b := range branches {
			if fork, ok := log.History.Fork(b.History); ok {
				latest, related, found = max(latest, fork), true, true
				if both, ok := stored.Union(clip(b.Stored, fork)); ok {
					stored = both
				}
			}
		}
		return latest, related
	}
	add(own.Abandoned)
	for _, cluster := range slices.Sorted(maps.Keys(others)) {
		if fork, ok := add(others[cluster].branches()); ok {
			if p.Ancestors == nil {
				p.Ancestors = map[string]uint64{}
			}
			p.Ancestors[cluster] = fork
		}
	}
	return stored, found
}

// end returns the last entry of which anything is stored.
func end(w telemetry.Watermarks) uint64 { return slices.Max(w.To[:]) }

// clip restricts watermarks to the entries up to an index.
func clip(w telemetry.Watermarks, index uint64) telemetry.Watermarks {
	for lane := range w.To {
		w.To[lane] = min(w.To[lane], index)
	}
	if live := &w.To[telemetry.LaneLive]; w.Gap.Open() && w.Gap.To >= *live {
		*live, w.Gap = min(*live, w.Gap.From), telemetry.Gap{}
	}
	return w
}
