package postgres

import (
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

// tally counts the contents of a transaction, which are reported after its commit.
type tally struct {
	rows, batched int
	live          [tableCount]int // late rows do not fill the current chunk
	frequent      [tableCount]int // see writer
	letters       map[string]int  // by kind
	firstLetter   letter
	changes       changeCounts // of live batches
}

// add counts the batches that a writer has put.
func (t *tally) add(w *writer) {
	t.rows += w.rows
	t.batched += w.batched
	for table, rows := range w.frequent {
		t.frequent[table] += rows
	}
	for _, r := range w.requests {
		if b := r.batch; b.Lane != telemetry.LaneLate {
			marked := countMarked([]rowRange{{b, 0, len(b.Rows), markedSensors(b)}})
			t.live[tableReadings] += len(b.Rows) - marked
			t.live[tableMarked] += marked
			t.live[tableChanges] += len(b.Changes)
			if t.changes == nil {
				t.changes = changeCounts{}
			}
			t.changes.addChanges(b.Changes)
		}
	}
	for i := range w.letters {
		if t.letters == nil {
			t.letters = map[string]int{}
			t.firstLetter = w.letters[i]
		}
		t.letters[w.letters[i].kind]++
	}
}

func (db *DB) committed(w *writer, took time.Duration) {
	w.series.remember()
	db.m.writes.Inc()
	db.m.writeBatches.Observe(float64(len(w.requests)))
	db.m.writeSeconds.Observe(took.Seconds())
	now := time.Now()
	for _, r := range w.requests {
		db.countExpired(r.batch)
		db.lag.observe(r.batch, now)
		if r.window != nil {
			db.lag.note(now.Sub(r.window.Since)-db.cfg.BatchWindow, now)
		}
		if r.batch.Known != nil {
			r.batch.Known(r.known)
		}
	}
	w.parts.add(w)
	db.report(&w.parts)
}

func (db *DB) report(t *tally) {
	for table, rows := range t.live {
		// Without an index, only short chunks keep a query of an hour from reading the batches of a day.
		if t.frequent[table] > 0 && db.layouts()[table].Indexable {
			rows = max(0, rows-t.frequent[table])
			db.adapter.batched[table].Store(true)
		}
		db.adapter.written[table].Add(int64(rows))
	}
	db.changes.add(t.changes, time.Now(), db.changePeriod())
	db.m.writeRows.Add(float64(t.rows - t.letters[kindReading]))
	db.m.columnarRows.Add(float64(t.batched))
	if t.rows > 0 {
		db.m.copyRows.Observe(float64(t.rows))
	}
	letters := 0
	for kind, n := range t.letters {
		db.m.deadLetters.WithLabelValues(kind).Add(float64(n))
		letters += n
	}
	if b := t.firstLetter.batch; letters > 0 {
		db.logger.Warn("the database rejected or lost rows: see dead_letters", "shard", b.Shard, "rows", letters,
			"from", b.From, "to", b.To, "err", t.firstLetter.reason)
	}
}
