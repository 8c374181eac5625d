package postgres

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/store/window"
	"github.com/sluice-iot/sluice/telemetry"
)

// BatchWindow returns how long shards hold live rows back, or 0. It does not block.
func (db *DB) BatchWindow() time.Duration {
	if db.cfg.TransferTarget {
		return 0
	}
	return db.cfg.BatchWindow
}

// WriteWindow is Write for a live batch that comes in parts. All parts and the watermark share one transaction.
func (db *DB) WriteWindow(ctx context.Context, f *window.Flush) error {
	err := db.checkBatch(f.Head)
	for err == nil {
		if err = db.writeAlone(ctx, &request{batch: f.Head, window: f}); !errors.Is(err, errRewriting) {
			break
		}
		err = retry.Sleep(ctx, rewriteRetry)
	}
	return db.wrote(ctx, f.Head, err)
}

// outline returns a batch that needs the same chunks as the request.
func (r *request) outline() *telemetry.Batch {
	if r.window != nil {
		return r.window.Outline()
	}
	return r.batch
}

// size returns the number of rows and changes.
func (r *request) size() int {
	if r.window != nil {
		return r.window.Runs.Size()
	}
	return len(r.batch.Rows) + len(r.batch.Changes)
}

// While parts are written, the node may search its log for refused rows, and another window may hold the lock for a new
// chunk. Both take longer than the usual limits, which apply again before the watermark is locked.
const setWindowLimits = "set local lock_timeout = %d; set local idle_in_transaction_session_timeout = %d"

// putWindow writes the rows, changes and journal of a window.
func (w *writer) putWindow(ctx context.Context, f *window.Flush) error {
	cfg := &w.db.cfg
	// A COPY that waits for such a lock stops reading, which the kernel would take for a dead server.
	w.conn.setUserTimeout(cfg.StatementTimeout + grace)
	defer w.conn.setUserTimeout(cfg.NetworkTimeout)
	if _, err := w.exec(ctx, fmt.Sprintf(setWindowLimits, 0, cfg.StatementTimeout.Milliseconds())); err != nil {
		return err
	}
	if err := w.putWindowDevices(ctx); err != nil {
		return err
	}
	if err := f.Parts(func(b *telemetry.Batch) error { return w.putPart(ctx, f, b) }); err != nil {
		return err
	}
	err := f.Journal(func(b *telemetry.Batch) error {
		return w.forPart(&request{batch: b, journal: newJournaled(b)}).writeJournal(ctx)
	})
	if err != nil {
		return err
	}
	if w.parts.batched > 0 { // the window that creates a table of batches is its only writer
		if _, err := w.exec(ctx, "select sluice_index_batches(now())"); err != nil {
			return fmt.Errorf("index batches: %w", err)
		}
	}
	_, err = w.exec(ctx, fmt.Sprintf(setWindowLimits, cfg.LockTimeout.Milliseconds(), cfg.IdleTimeout.Milliseconds()))
	return err
}

// forPart returns a writer in the same transaction.
func (w *writer) forPart(r *request) *writer {
	return &writer{db: w.db, conn: w.conn, cluster: w.cluster, requests: []*request{r}, foreign: w.foreign, layouts: w.layouts, series: w.series}
}

func (w *writer) putPart(ctx context.Context, f *window.Flush, b *telemetry.Batch) error {
	r := &request{batch: b, tiered: w.db.tieredRows(ctx, b)}
	part := w.forPart(r)
	if err := part.leaveOut(ctx); err != nil {
		return err
	}
	rest := r.batch.Rows
	for i := 0; r.known > 0 && i < len(b.Rows); i++ {
		if len(rest) > 0 && sameRow(&b.Rows[i], &rest[0]) {
			rest = rest[1:]
		} else {
			f.Omit(b, &b.Rows[i])
		}
	}
	put := part.putAll
	if w.careful {
		put = part.putOrSift
	}
	if err := put(ctx); err != nil {
		return err
	}
	w.parts.add(part)
	return nil
}

// putOrSift searches for refused rows only if the part has any, because the search divides the batches.
func (w *writer) putOrSift(ctx context.Context) error {
	if _, err := w.exec(ctx, "set constraints all immediate"); err != nil {
		return fmt.Errorf("set constraints: %w", err)
	}
	refused, err := w.try(ctx, span{}, func(ctx context.Context, _, _ int) error { return w.putAll(ctx) })
	if refused == nil || err != nil {
		return err
	}
	w.careful = true
	w.batched = 0
	clear(w.frequent[:])
	return w.putAll(ctx)
}
