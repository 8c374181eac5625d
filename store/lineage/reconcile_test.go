package lineage

import (
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/telemetry"
)

func marks(live, late uint64, gap ...uint64) (w telemetry.Watermarks) {
	w.To[telemetry.LaneLive], w.To[telemetry.LaneLate] = live, late
	if len(gap) == 2 {
		w.Gap = telemetry.Gap{From: gap[0], To: gap[1]}
	}
	return w
}

func TestWatermarkStandsForAnUnknownForkOnlyUntilTheLogHasFlushedItsOwnTimeline(t *testing.T) {
	var old, rolledBack History
	for term := range uint64(2 * TimelinesMax) {
		old = lead(old, term, term+1, 10*term+1, 10*term+9)
		old[len(old)-1].Began = int64(term + 1)
		if term == 4 {
			rolledBack = slices.Clone(old)
		}
	}
	stored := old.Latest().Last
	rolledBack = lead(rolledBack, 1000, 6, 50, 2*stored)
	rolledBack[len(rolledBack)-1].Began = old.Latest().Began + 1

	for flushed, want := range map[uint64]uint64{45: 45, 90: 0, 2 * stored: 0} {
		p := Reconcile(Log{History: rolledBack, Flushed: marks(flushed, 0)}, Record{Owner: Branch{old, marks(stored, 0)}}, nil)
		if got := end(p.Record.Owner.Stored); !p.Diverged || got != want {
			t.Errorf("flushed up to %d: diverged is %t and the watermark is %d, want true and %d", flushed, p.Diverged, got, want)
		}
	}
}

func TestRollbackOfAnIdleShardWithAFullHistoryIsDetected(t *testing.T) {
	var h History
	for term := range uint64(2 * TimelinesMax) {
		h = lead(h, term, term+1, 10*term+1, 10*term+9)
	}
	next := h.Latest().Last + 1
	abandoned, log := lead(h, 1, 1000, next, next), lead(h, 2, 1000, next, next)
	if p := Reconcile(Log{History: log, Flushed: marks(5, 0)}, Record{Owner: Branch{abandoned, marks(5, 0)}}, nil); p.Record.Loss == nil {
		t.Error("no loss is recorded")
	}
}

func TestDatabaseThatLosesTheRowsOfAnAbandonedHistoryRaisesAnAlarm(t *testing.T) {
	old := lead(nil, 1, 2, 3, 60)
	log := Log{History: lead(lead(nil, 1, 2, 3, 20), 8, 3, 22, 100), Flushed: marks(15, 0)}
	repair := Reconcile(log, Record{Owner: Branch{old, marks(55, 0)}, Recovered: true}, nil)
	log.Forks = repair.Forks
	if p := Reconcile(log, repair.Record, nil); p.Record.Loss != nil || !p.Forks.Equal(log.Forks) {
		t.Errorf("the same database: %+v", p)
	}
	if loss := Reconcile(log, Record{Owner: Branch{old, marks(18, 0)}}, nil).Record.Loss; loss == nil || !loss.Rows {
		t.Errorf("a copy from before the fork: loss %+v", loss)
	}
}

// Seed 380 of the model-based test found this silent loss.
func TestRowsOfAHistoryThatSharesNoTimelineAreRememberedToo(t *testing.T) {
	for name, old := range map[string]History{"rolled back across the upgrade": lead(nil, 1, 2, 40, 60), "never upgraded": nil} {
		before := Record{Owner: Branch{old, marks(55, 0)}}
		log := Log{Inherited: 20, Flushed: marks(15, 0)}
		repair := Reconcile(log, before, nil)
		log.History = lead(nil, 8, 3, 22, 100)
		repair = Reconcile(log, repair.Record, nil)
		log.Forks = repair.Forks
		if p := Reconcile(log, Record{}, map[string]Record{"old": repair.Record}); p.Record.Loss != nil || !slices.Equal(p.Forks.Stored, log.Forks.Stored) {
			t.Errorf("%s, restored onto the same database: %+v", name, p)
		}
		if loss := Reconcile(log, before, nil).Record.Loss; loss.Rows {
			t.Errorf("%s, a copy with all rows: loss %+v", name, loss)
		}
		if loss := Reconcile(log, Record{Owner: Branch{Stored: marks(15, 0)}}, nil).Record.Loss; loss == nil || !loss.Rows {
			t.Errorf("%s, a copy from before the fork: loss %+v", name, loss)
		}
	}
}

func TestReconcile(t *testing.T) {
	root := lead(nil, 1, 2, 3, 20) // as a disk snapshot or a backup has it
	old := lead(lead(nil, 1, 2, 3, 30), 7, 3, 32, 60)
	rolledBack, continued := lead(root, 8, 3, 22, 100), lead(old, 9, 4, 62, 70)
	owned := func(h History, w telemetry.Watermarks) Record { return Record{Owner: Branch{h, w}} }
	type result struct {
		stored                        telemetry.Watermarks
		diverged, foreign, loss, twin bool
	}
	for name, c := range map[string]struct {
		log    Log
		own    Record
		others map[string]Record
		want   result
	}{
		"new cluster, empty database": {log: Log{History: root}},
		"next leader":                 {log: Log{History: continued}, own: owned(old, marks(55, 40)), want: result{stored: marks(55, 40)}},
		"database failed over":        {log: Log{History: continued, Flushed: marks(55, 40)}, own: owned(root, marks(10, 0)), want: result{stored: marks(10, 0)}},
		"upgrade":                     {log: Log{History: root, Inherited: 3}, own: owned(nil, marks(2, 0)), want: result{stored: marks(2, 0)}},
		"disks rolled back": {
			log: Log{History: rolledBack, Flushed: marks(15, 0)}, own: owned(old, marks(55, 40)),
			want: result{stored: marks(20, 20), diverged: true, foreign: true, loss: true},
		},
		"disks rolled back, nothing flushed since": {
			log: Log{History: rolledBack, Flushed: marks(15, 0)}, own: owned(old, marks(15, 0)),
			want: result{stored: marks(15, 0), diverged: true, foreign: true, loss: true},
		},
		"fork inside a gap": {
			log: Log{History: rolledBack, Flushed: marks(5, 0)}, own: owned(old, marks(55, 0, 10, 50)),
			want: result{stored: marks(10, 0), diverged: true, foreign: true, loss: true},
		},
		"fork after a gap": {
			log: Log{History: rolledBack, Flushed: marks(5, 0)}, own: owned(old, marks(55, 0, 10, 15)),
			want: result{stored: marks(20, 0, 10, 15), diverged: true, foreign: true, loss: true},
		},
		"database restored from the abandoned history": {
			log: Log{History: rolledBack, Flushed: marks(90, 0)}, own: owned(old, marks(55, 0)),
			want: result{stored: marks(20, 0), diverged: true, foreign: true, loss: true},
		},
		"disks rolled back to before the first timeline": {
			log: Log{History: lead(nil, 8, 3, 22, 100), Flushed: marks(15, 0)}, own: owned(old, marks(55, 0)),
			want: result{stored: marks(15, 0), diverged: true, foreign: true, loss: true},
		},
		"database restored from an abandoned history that shares no timeline": {
			log: Log{History: lead(nil, 8, 3, 22, 100), Flushed: marks(90, 0)}, own: owned(old, marks(55, 0)),
			want: result{diverged: true, foreign: true, loss: true},
		},
		"disks rolled forward again": {
			log: Log{History: continued, Flushed: marks(55, 0)}, own: Record{Owner: Branch{rolledBack, marks(90, 0)}, Abandoned: []Branch{{old, marks(58, 0)}}},
			want: result{stored: marks(58, 0), diverged: true, foreign: true, loss: true},
		},
		"a copy of the cluster took over": {
			log: Log{History: old, Flushed: marks(55, 0)}, own: Record{Owner: Branch{rolledBack, marks(90, 0)}, Abandoned: []Branch{{old, marks(58, 0)}}},
			want: result{stored: marks(58, 0), diverged: true, foreign: true, loss: true, twin: true},
		},
		"cluster recover": {
			log: Log{History: rolledBack, Flushed: marks(15, 0)}, own: Record{Owner: Branch{old, marks(55, 0)}, Recovered: true},
			want: result{stored: marks(20, 0), diverged: true, foreign: true},
		},
		"rolled back without timelines": {
			log: Log{Inherited: 20, Flushed: marks(15, 0)}, own: owned(nil, marks(55, 0)),
			want: result{stored: marks(15, 0), diverged: true, foreign: true, loss: true},
		},
		"shard created again by a resize": {
			log: Log{History: lead(nil, 5, 2, 3, 4)}, own: owned(old, marks(55, 0)),
			want: result{diverged: true, foreign: true},
		},
		"restore onto a database that is ahead": {
			log: Log{History: rolledBack, Inherited: 22, Flushed: marks(15, 0)}, own: owned(nil, marks(15, 0)), others: map[string]Record{"a": owned(old, marks(55, 0))},
			want: result{stored: marks(20, 0), foreign: true, loss: true},
		},
		"restore of a backup that has everything": {
			log: Log{History: continued, Inherited: 62, Flushed: marks(50, 0)}, own: owned(nil, marks(50, 0)), others: map[string]Record{"a": owned(old, marks(55, 0))},
			want: result{stored: marks(55, 0), foreign: true},
		},
		"database failed over to before the restore": {
			log: Log{History: rolledBack, Inherited: 22, Flushed: marks(90, 0)}, others: map[string]Record{"a": owned(root, marks(12, 0))},
			want: result{stored: marks(12, 0), foreign: true},
		},
		"new cluster on an old database": {
			log: Log{History: lead(nil, 5, 2, 3, 4)}, others: map[string]Record{"a": owned(old, marks(55, 0))},
			want: result{foreign: true},
		},
	} {
		p := Reconcile(c.log, c.own, c.others)
		loss := p.Record.Loss
		if got := (result{p.Record.Owner.Stored, p.Diverged, p.Foreign, loss != nil, loss != nil && loss.Concurrent}); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
		if len(c.log.History) == 0 {
			continue
		}
		if again := Reconcile(c.log, p.Record, c.others); again.Foreign || again.Record.Owner.Stored != c.want.stored || again.Record.Loss != loss {
			t.Errorf("%s: a second comparison changes the record: %+v", name, again)
		}
	}
}

func TestDatabaseFromBeforeTheRememberedTimelinesHasDiverged(t *testing.T) {
	old := lead(nil, 1, 1, 1, 9)
	h := old
	for term := range uint64(TimelinesMax) {
		h = lead(h, term, term+2, 10*term+11, 10*term+19)
	}
	for flushed, want := range map[uint64]bool{9: false, 500: true} {
		p := Reconcile(Log{History: h, Flushed: marks(flushed, 0)}, Record{Owner: Branch{old, marks(9, 0)}}, nil)
		if p.Diverged != want || (p.Record.Loss != nil) != want {
			t.Errorf("flushed up to %d: diverged is %t with the loss %+v, want %t", flushed, p.Diverged, p.Record.Loss, want)
		}
	}
}
