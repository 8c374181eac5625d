package tables

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/internal/lib/clock"
)

const (
	// batchRowsMin is the number of rows from which a compressed batch is smaller than they are.
	batchRowsMin = 6
	// batchAgeMax is the age from which the policy compresses a chunk.
	batchAgeMax = 24 * time.Hour

	beginBatches = `set local timescaledb.enable_direct_compress_copy = on; set local timescaledb.enable_direct_compress_copy_sort_batches = %t;
		set local timescaledb.enable_direct_compress_copy_client_sorted = off; set local timescaledb.enable_direct_compress_auto_segmentby = off`
	endBatches = "set local timescaledb.enable_direct_compress_copy = off"
	// selectSorted reports whether rows by device and time are in the order of the batches, so that the server need not sort them.
	selectSorted = `select coalesce(bool_and(coalesce(segmentby = $2 and orderby in ($3, quote_ident($3)), false)), false) from (
		select segmentby, orderby from timescaledb_information.hypertable_compression_settings where hypertable = to_regclass($1)
		union select segmentby, orderby from timescaledb_information.chunk_compression_settings where hypertable = to_regclass($1)) s`
	// liftLimit lets a statement change any number of compressed rows.
	liftLimit = "set local timescaledb.max_tuples_decompressed_per_dml_transaction = 0"
)

// rowStates are the classes of SQLSTATEs with which a table refuses single rows: invalid data, a constraint, and a trigger.
var rowStates = []string{"22", "23", "P0"}

// write stores a batch and its positions in one transaction.
func (db *database) write(ctx context.Context, b *batch) (written int, _ misfits, _ error) {
	if err := db.addSensors(ctx, b); err != nil {
		return 0, misfits{}, err
	}
	e := db.newEncoder(b)
	rows := b.rows(func(key int32) bool { return e.targets[key] != ignored })
	if err := db.addPartitions(ctx, rows); err != nil {
		return 0, misfits{}, err
	}
	for careful := false; ; e = db.newEncoder(b) {
		w := &writer{encoder: e, careful: careful}
		err := db.transact(ctx, b.windowed, func() error { return w.run(ctx, rows) })
		switch {
		case err == nil:
			db.noteNewest(rows)
			return len(rows) - w.refused, e.misfits, nil
		case e.needsOther:
			err = db.extend(ctx, func() error { return db.addColumn(ctx, db.def.OtherColumn, "jsonb") })
		case !careful && hasState(err, rowStates...):
			careful = true
			clear(db.months) // another node may have dropped a partition
			err = db.addPartitions(ctx, rows)
		}
		if err != nil {
			return 0, misfits{}, err
		}
	}
}

// writer is one attempt at a transaction.
type writer struct {
	*encoder
	careful bool // it searches for the rows that the table refuses
	refused int
	refusal error
}

func (w *writer) run(ctx context.Context, rows []row) error {
	if err := w.db.movePositions(ctx, w.batch.steps); err != nil {
		return err
	}
	if err := w.db.erase(ctx, w.batch); err != nil {
		return fmt.Errorf("delete rows: %w", err)
	}
	fresh, existing, err := w.db.separate(ctx, rows)
	if err != nil {
		return fmt.Errorf("find existing rows: %w", err)
	}
	if w.batch.windowed && w.db.compresses && !w.careful {
		if fresh, err = w.copyBatches(ctx, fresh); err != nil {
			return err
		}
	}
	slices.SortFunc(fresh, func(a, b row) int { return cmp.Compare(a[0].time, b[0].time) }) // the index on the time only grows at its end
	if err := w.store(ctx, fresh, w.copy); err != nil {
		return err
	}
	if err := w.store(ctx, existing, w.merge); err != nil {
		return err
	}
	if w.refused > 0 && w.refused == len(rows) { // more likely a fault of the table than of the rows, so they wait
		return w.refusal
	}
	return nil
}

// store writes rows. A careful writer halves them until it has found those that the table refuses.
func (w *writer) store(ctx context.Context, rows []row, write func(context.Context, []row) error) error {
	if len(rows) == 0 {
		return nil
	}
	if !w.careful {
		return write(ctx, rows)
	}
	if err := w.db.exec(ctx, "savepoint part"); err != nil {
		return err
	}
	before := w.misfits
	refusal := write(ctx, rows)
	if refusal == nil {
		return w.db.exec(ctx, "release part")
	}
	if !hasState(refusal, rowStates...) {
		return refusal
	}
	w.misfits = before
	if err := w.db.exec(ctx, "rollback to part; release part"); err != nil {
		return err
	}
	if len(rows) == 1 {
		w.refused++
		w.refusal = refusal
		w.misfits.add(func() string {
			return fmt.Sprintf("a row of device %s is refused: %.300v", rows[0][0].device.id, refusal)
		})
		return nil
	}
	if err := w.store(ctx, rows[:len(rows)/2], write); err != nil {
		return err
	}
	return w.store(ctx, rows[len(rows)/2:], write)
}

func (w *writer) copy(ctx context.Context, rows []row) error {
	out := make([]any, len(w.columns))
	source := pgx.CopyFromSlice(len(rows), func(i int) ([]any, error) { return out, w.encode(out, rows[i]) })
	_, err := w.db.conn.CopyFrom(ctx, pgx.Identifier{w.db.def.sqlName}, w.names(), source)
	return err
}

// copyBatches compresses the recent rows of the devices that have enough, and returns the others.
func (w *writer) copyBatches(ctx context.Context, rows []row) (others []row, err error) {
	now := clock.Now()
	var batches []row
	for own := range byDevice(rows) {
		from, _ := slices.BinarySearchFunc(own, now.Add(-batchAgeMax).UnixMicro(), func(r row, at int64) int { return cmp.Compare(r[0].time, at) })
		if len(own)-from < batchRowsMin {
			from = len(own)
		}
		others = append(others, own[:from]...)
		batches = append(batches, own[from:]...)
	}
	if len(batches) == 0 {
		return others, nil
	}
	var sorted bool
	if err := w.db.conn.QueryRow(ctx, selectSorted, w.db.table, w.db.def.DeviceColumn, w.db.def.TimeColumn).Scan(&sorted); err != nil {
		return nil, err
	}
	if err := w.db.exec(ctx, fmt.Sprintf(beginBatches, !sorted)); err != nil {
		return nil, err
	}
	if err := w.copy(ctx, batches); err != nil {
		return nil, err
	}
	return others, w.db.exec(ctx, endBatches)
}

// byDevice yields the rows of each device.
func byDevice(rows []row) iter.Seq[[]row] {
	return func(yield func([]row) bool) {
		for start, end := 0, 0; start < len(rows); start = end {
			for end < len(rows) && rows[end][0].device == rows[start][0].device {
				end++
			}
			if !yield(rows[start:end]) {
				return
			}
		}
	}
}

// mergesAtOnce bounds the statements of a pipeline.
const mergesAtOnce = 1000

// merge adds values to existing rows. With constants for the device and time, TimescaleDB decompresses only one batch.
func (w *writer) merge(ctx context.Context, rows []row) error {
	var changes []string
	for i, c := range w.columns[2:] {
		change := "%[1]s = coalesce($%[2]d, %[1]s)"
		switch i + 2 {
		case w.score, w.received:
			change = "%[1]s = greatest($%[2]d, %[1]s)"
		case w.other:
			change = "%[1]s = coalesce(%[1]s || $%[2]d, $%[2]d, %[1]s)"
		}
		changes = append(changes, fmt.Sprintf(change, quote(c.name), i+3))
	}
	if len(changes) == 0 {
		return nil
	}
	sql := fmt.Sprintf("update %s set %s where %s = $1 and %s = $2",
		w.db.table, strings.Join(changes, ", "), quote(w.columns[0].name), quote(w.columns[1].name))
	for part := range slices.Chunk(rows, mergesAtOnce) {
		var statements pgx.Batch
		statements.Queue(liftLimit)
		for _, r := range part {
			out := make([]any, len(w.columns))
			if err := w.encode(out, r); err != nil {
				return err
			}
			statements.Queue(sql, out...)
		}
		if err := w.db.conn.SendBatch(ctx, &statements).Close(); err != nil {
			return err
		}
	}
	return nil
}
