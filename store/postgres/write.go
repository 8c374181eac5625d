package postgres

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/mutate"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/telemetry"
)

// attemptsMax is how often a transaction is tried that the server undid for the
// sake of another one. Only a predecessor that does not know yet that it leads
// no more can be that other one, and it soon ends.
const attemptsMax = 4

// writeGroup commits a group of batches in as few transactions as it takes and
// answers every one of them.
func (db *DB) writeGroup(ctx context.Context, group []*request) {
	cluster, err := db.cluster()
	if err != nil {
		answerAll(group, err)
		return
	}
	slices.SortFunc(group, func(a, b *request) int { return int(a.batch.Shard) - int(b.batch.Shard) })
	start, careful := time.Now(), false
	for attempt := 1; len(group) > 0; attempt++ {
		w := newWriter(db, cluster, group, careful)
		err := db.attempt(ctx, w)
		group = w.requests // without those whose watermark is elsewhere
		switch {
		case err == nil:
			db.committed(w, time.Since(start))
			answerAll(group, nil)
			return
		case errors.Is(err, errMoved):
			attempt-- // somebody is out: that cannot go on for ever
		case (refusal(err) != nil || sqlState(err) == codeStatement) && len(group) > 1:
			// A COPY that takes too long would do so again, whoever asks for it.
			for i := range group {
				db.writeGroup(ctx, group[i:i+1:i+1])
			}
			return
		case refusal(err) != nil && !careful:
			careful = true
		case retryable(err) && attempt < attemptsMax:
			if e := pause(ctx, attempt); e != nil {
				answerAll(group, errors.Join(err, e))
				return
			}
		default:
			answerAll(group, err)
			return
		}
		db.m.writeRetries.Inc()
	}
}

func answerAll(group []*request, err error) {
	for _, r := range group {
		r.done <- err
	}
}

// pause waits 5 to 10 ms after the first attempt, twice as long after each other.
func pause(ctx context.Context, attempt int) error {
	return retry.Sleep(ctx, retry.Jitter(retry.Delay(attempt-1, 10*time.Millisecond, retryMax)))
}

func (db *DB) attempt(ctx context.Context, w *writer) error {
	c, err := db.acquireHeld(ctx)
	if err != nil {
		return err
	}
	w.conn = c
	w.layouts = db.layouts() // they are unknown before the first connection
	if err = w.preparePartitions(ctx); err == nil {
		err = w.transaction(ctx)
	}
	db.releaseHeld(c, err)
	return err
}

// preparePartitions creates the partitions or chunks that the batches need. It runs before their transaction.
func (w *writer) preparePartitions(ctx context.Context) (err error) {
	w.db.mu.Lock()
	partitioned := w.db.layout == layoutPartitioned
	w.db.mu.Unlock()
	ensure := w.db.ensureWideChunks
	if partitioned {
		ensure = w.db.ensurePartitions
	}
	size := 0
	for _, r := range w.requests {
		size += r.size()
	}
	for i := 0; err == nil && i < len(w.requests); i++ {
		outline := w.requests[i].outline()
		if err = ensure(ctx, w.conn, outline); err == nil && size >= batchRowsMin { // fewer rows never form a batch
			err = w.ensureBatchChunks(ctx, outline)
		}
	}
	return err
}

// writer is one attempt to write a group of batches.
type writer struct {
	db        *DB
	conn      *conn
	cluster   string
	requests  []*request // in the order of their shards
	updates   []telemetry.DeviceUpdate
	changes   []telemetry.Change
	anomalies []telemetry.Anomaly
	rows      int
	foreign   int64 // see laneForeign; 0: the database has no rows of another history
	careful   bool  // find the rows that the database refuses: of one batch only
	transfer  bool  // the batch comes from the embedded store, see transfer.go
	letters   []letter
	messages  []refusedMessage // that letters refer to
	layouts   *layouts
	frequent  [tableCount]int // rows of series that have long batches
	batched   int             // rows written as compressed batches
	parts     tally           // of a window
	series    seriesChanges   // shared with the writers of parts
	dropped   bool            // a trigger has dropped rows
	room      *room           // of a hypertable; nil until a reading is far from the present
}

func newWriter(db *DB, cluster string, group []*request, careful bool) *writer {
	return &writer{db: db, cluster: cluster, requests: slices.Clone(group), careful: careful, layouts: db.layouts(), series: seriesChanges{}}
}

// gather lists what the batches that are left bring.
func (w *writer) gather() {
	w.updates, w.changes, w.anomalies, w.rows = nil, nil, nil, 0
	if len(w.requests) == 1 {
		b := w.requests[0].batch
		w.updates, w.changes, w.anomalies, w.rows = b.Updates, b.Changes, b.Anomalies, len(b.Rows)
		return
	}
	seen := map[string]bool{} // a statement must not name a device twice
	for _, r := range w.requests {
		for _, u := range r.batch.Updates {
			if !seen[u.Device] {
				seen[u.Device] = true
				w.updates = append(w.updates, u)
			}
		}
		w.changes = append(w.changes, r.batch.Changes...)
		w.anomalies = append(w.anomalies, r.batch.Anomalies...)
		w.rows += len(r.batch.Rows)
	}
}

// exec runs one statement.
func (w *writer) exec(ctx context.Context, sql string, args ...any) (affected int64, err error) {
	ctx, cancel := w.db.bounded(ctx)
	defer cancel()
	tag, err := w.conn.Exec(ctx, sql, args...)
	return tag.RowsAffected(), err
}

// errMoved ends an attempt because a watermark was elsewhere: the request is
// answered, and the others try again without it.
var errMoved = errors.New("a watermark has moved")

// transaction does it all. The watermarks come last: their rows are locked for no
// longer than a commit takes.
func (w *writer) transaction(ctx context.Context) error {
	if _, err := w.exec(ctx, w.conn.begin()); err != nil {
		return fmt.Errorf("begin: %w", err)
	}
	err := w.fill(ctx)
	if mutate.On(mutate.FlushWithoutWatermark) && err == nil {
		if err = w.commit(ctx); err == nil {
			_, err = w.exec(ctx, w.conn.begin())
		}
	}
	if err == nil && len(w.requests) > 0 {
		err = w.move(ctx)
	}
	if err == nil && len(w.requests) > 0 {
		return w.commit(ctx)
	}
	if !w.conn.IsClosed() {
		if _, e := w.exec(ctx, "rollback"); e != nil {
			err = errors.Join(err, fmt.Errorf("roll back: %w", e))
		}
	}
	return err
}

func (w *writer) fill(ctx context.Context) error {
	// Not needed for correctness, but it spares repeated and deposed batches the
	// way to the server.
	if err := w.expect(ctx); err != nil || len(w.requests) == 0 {
		return err
	}
	if err := w.avoidRewrites(ctx); err != nil || len(w.requests) == 0 {
		return err
	}
	if err := w.leaveOut(ctx); err != nil {
		return err
	}
	if f := w.requests[0].window; f != nil {
		if err := w.putWindow(ctx, f); err != nil {
			return err
		}
	}
	if err := w.putAll(ctx); err != nil {
		return err
	}
	return w.putSeries(ctx)
}

// putAll writes the contents of the batches to their tables.
func (w *writer) putAll(ctx context.Context) error {
	w.gather()
	if w.careful {
		if _, err := w.exec(ctx, "set constraints all immediate"); err != nil {
			return fmt.Errorf("set constraints: %w", err)
		}
	}
	if err := w.putKinds(ctx); err != nil {
		return err
	}
	if err := w.writeJournal(ctx); err != nil {
		return err
	}
	if err := w.findMessages(); err != nil {
		return err
	}
	for _, r := range w.requests {
		if r.batch.Lost {
			w.letters = append(w.letters, lostLetter(r.batch))
		}
	}
	if err := w.keepLetters(ctx); err != nil {
		return err
	}
	w.noteSeries()
	return nil
}

// rowKind describes the n rows of one kind, of which a statement takes up to max.
type rowKind struct {
	kind   string
	n, max int
	put    func(ctx context.Context, lo, hi int) error
	letter func(i int) letter
}

func (w *writer) deviceRows() rowKind {
	return rowKind{kindDevice, len(w.updates), upsertMax, w.upsertDevices, w.deviceLetter}
}

func (w *writer) putKinds(ctx context.Context) error {
	if w.careful { // the refusal may come from a new foreign key
		if err := w.db.findDeviceDependents(ctx, w.conn); err != nil {
			return err
		}
	}
	kinds := []rowKind{
		{kindReading, w.rows, max(1, w.rows), w.copyRows, w.readingLetter},
		w.deviceRows(),
		{kindChange, len(w.changes), max(1, len(w.changes)), w.copyChanges, w.changeLetter},
		{kindAnomaly, len(w.anomalies), upsertMax, w.upsertAnomalies, w.anomalyLetter},
	}
	if w.db.devicesFirst.Load() {
		if err := w.putKind(ctx, w.deviceRows()); err != nil {
			return err
		}
		if err := w.addMissingDevices(ctx); err != nil {
			return err
		}
		kinds = slices.DeleteFunc(kinds, func(k rowKind) bool { return k.kind == kindDevice })
	}
	for _, k := range kinds {
		if err := w.putKind(ctx, k); err != nil {
			return err
		}
	}
	return nil
}

func (w *writer) putKind(ctx context.Context, k rowKind) (err error) {
	if w.careful {
		err = w.sift(ctx, k.n, k.put, k.letter)
	} else {
		for lo := 0; lo < k.n && err == nil; lo += k.max {
			err = k.put(ctx, lo, min(lo+k.max, k.n))
		}
	}
	if err != nil {
		return fmt.Errorf("store %ss: %w", k.kind, err)
	}
	return nil
}

// copyRows copies rows of all batches; a part of them only of a single one.
func (w *writer) copyRows(ctx context.Context, lo, hi int) error {
	ctx, cancel := w.db.bounded(ctx)
	defer cancel()
	var parts []rowRange
	for _, q := range w.requests {
		parts = append(parts, rowRange{q.batch, 0, len(q.batch.Rows), markedSensors(q.batch)})
	}
	if len(parts) == 1 {
		parts[0].next, parts[0].end = lo, hi
	}
	if err := w.checkTimes(ctx, parts); err != nil {
		return err
	}
	if err := w.copyTable(ctx, tableReadings, parts); err != nil {
		return err
	}
	if err := w.copyTable(ctx, tableMarked, parts); err != nil {
		return err
	}
	return w.addHistory(ctx, parts)
}

// copyFrom runs one COPY of a known number of rows, unless that is zero.
func (w *writer) copyFrom(ctx context.Context, sql string, r io.Reader, rows int) error {
	if rows == 0 {
		return nil
	}
	tag, err := w.conn.PgConn().CopyFrom(ctx, r, sql)
	if err != nil {
		return err
	}
	if n := tag.RowsAffected(); n != int64(rows) {
		if w.transfer {
			return fmt.Errorf("the database stored %d of %d rows: disable the trigger that drops them", n, rows)
		}
		w.dropped = true
		// A trigger that drops rows would otherwise go unnoticed for ever.
		w.db.logger.Warn("the database stored fewer rows than were sent: a trigger is dropping them", "shard", w.requests[0].batch.Shard, "given", rows, "taken", n)
	}
	return nil
}

func (w *writer) commit(ctx context.Context) error {
	ctx, cancel := w.db.bounded(ctx)
	defer cancel()
	return w.conn.commit(ctx)
}
