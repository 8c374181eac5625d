package postgres

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// A transfer fills an empty database with the flushes of the embedded store. Each transaction also moves the shard's
// watermarks, so the cluster can later continue from them. See internal/features/migration/DESIGN.md.

const (
	// laneTransfer is the key, for each shard, of a note in flush_watermarks whose column lineage has the Transferred.
	laneTransfer = 7
	// transferNotes omits notes that the canary has reset.
	transferNotes   = `flush_watermarks where cluster = $1 and namespace = $2 and lane = 7 and last_index > 0`
	selectTransfers = `select shard, lineage from ` + transferNotes
	noteTransfer    = `insert into flush_watermarks (cluster, namespace, shard, lane, last_index, term, lineage) values ($1, $2, $3, 7, $4, 0, $5::text::jsonb)
		on conflict (cluster, namespace, shard, lane) do update set last_index = excluded.last_index, lineage = excluded.lineage, updated = now()`
	selectOccupancy = `select exists (select from flush_watermarks where cluster = $1 and namespace = $2 and lane in (0, 1) and term > 0),
		exists (select from ` + transferNotes + `),
		exists (select from telemetry) or exists (select from telemetry_marked) or exists (select from telemetry_rollups)`

	// Shards are transferred in any order, and after a resize several have states of the same device or anomaly.
	unlessDeviceIsNewer   = ` where excluded.last_seen >= d.last_seen`
	unlessAnomalyIsClosed = ` where excluded.closed is not null or anomalies.closed is null`
)

// ErrTransferMoved means that another replica has continued the transfer of a shard. Nothing was written.
var ErrTransferMoved = errors.New("another replica has continued the transfer")

// Transferred is the progress of one shard. It is committed with the rows that it describes.
type Transferred struct {
	Index      uint64          `json:"index"` // the last entry whose rows are in the database
	Stored     Contents        `json:"contents"`
	Duplicates uint64          `json:"duplicates"` // readings that the files had twice
	Refused    uint64          `json:"refused"`    // rows that became dead letters
	Source     json.RawMessage `json:"source"`     // belongs to the caller
}

// Transfer is one transaction.
type Transfer struct {
	Flushes []store.Flush // of one shard, consecutive, at least one
	Before  Transferred   // the progress that the first flush continues
	Source  json.RawMessage
	// JournalAfter is the entry after which consumers of the feed need the flushes.
	JournalAfter uint64
	// DistinctBefore is a receive time. Earlier readings are omitted if an equal one is stored.
	DistinctBefore int64
}

// Occupancy tells whether a database can receive a transfer.
type Occupancy struct {
	Flushed     bool // leaders of this cluster have written to it
	Transferred bool // a transfer from this cluster has begun
	Readings    bool // it has readings or rollups from any source
}

// Occupancy examines the database.
func (db *DB) Occupancy(ctx context.Context) (o Occupancy, err error) {
	err = db.withConn(ctx, db.reads, func(ctx context.Context, c *conn, cluster string) error {
		return c.QueryRow(ctx, selectOccupancy, cluster, int64(db.cfg.Namespace)).Scan(&o.Flushed, &o.Transferred, &o.Readings)
	})
	if err != nil {
		return o, fmt.Errorf("examine the database: %w", explain(err))
	}
	return o, nil
}

// Transfers returns the progress of the shards that have any.
func (db *DB) Transfers(ctx context.Context) (map[telemetry.ShardID]Transferred, error) {
	out := map[telemetry.ShardID]Transferred{}
	err := db.withConn(ctx, db.reads, func(ctx context.Context, c *conn, cluster string) error {
		var shard int64
		var note []byte
		rows, _ := c.Query(ctx, selectTransfers, cluster, int64(db.cfg.Namespace)) // ForEachRow returns the error
		_, err := pgx.ForEachRow(rows, []any{&shard, &note}, func() error {
			var t Transferred
			err := json.Unmarshal(note, &t)
			out[telemetry.ShardID(shard)] = t
			return err
		})
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read the progress of the migration: %w", explain(err))
	}
	return out, nil
}

// Transfer stores some flushes and returns the new progress. After an error, Transfers tells whether they were stored.
func (db *DB) Transfer(ctx context.Context, t *Transfer) (after Transferred, err error) {
	all, rows := mergeFlushes(t)
	err = db.transferring(ctx, all, func(ctx context.Context, w *writer) error {
		if err := w.expectTransfer(ctx, all); err != nil {
			return err
		}
		b, err := w.missing(ctx, all, false, nil)
		if err != nil {
			return fmt.Errorf("look up stored rows: %w", err)
		}
		w.requests[0].batch = b
		if err := w.putAll(ctx); err != nil {
			return err
		}
		after = t.Before
		after.Index, after.Source = b.To, t.Source
		after.Duplicates += uint64(rows - len(b.Rows))
		after.Refused += uint64(len(w.letters))
		after.Stored.addRows(b, w.letters)
		if err := w.copyRollups(ctx, t.Flushes, &after.Stored); err != nil {
			return fmt.Errorf("store rollups: %w", err)
		}
		return w.recordTransfer(ctx, t, &after)
	})
	if err != nil {
		return t.Before, fmt.Errorf("copy entries (%d, %d] of shard %d: %w", all.From, all.To, all.Shard, explain(err))
	}
	return after, nil
}

// TransferState stores the current devices and anomalies of a shard, which its files lack once their readings have expired.
func (db *DB) TransferState(ctx context.Context, b *telemetry.Batch) error {
	if err := db.transferring(ctx, b, func(ctx context.Context, w *writer) error { return w.putAll(ctx) }); err != nil {
		return fmt.Errorf("copy the devices of shard %d: %w", b.Shard, explain(err))
	}
	return nil
}

// transferring runs fill in a transaction, and again in search of the rows that the server has refused.
func (db *DB) transferring(ctx context.Context, b *telemetry.Batch, fill func(context.Context, *writer) error) (err error) {
	cluster, err := db.cluster()
	if err != nil {
		return err
	}
	c, err := db.acquire(ctx, db.writes)
	if err != nil {
		return err
	}
	defer func() { db.release(c, db.writes, err) }()
	for _, careful := range []bool{false, true} {
		w := newWriter(db, cluster, []*request{{batch: b}}, careful)
		w.conn, w.transfer = c, true
		if err := w.preparePartitions(ctx); err != nil {
			return err
		}
		err = c.within(ctx, "", func() error {
			if err := fill(ctx, w); err != nil {
				return err
			}
			return w.putSeries(ctx)
		})
		if refusal(err) == nil {
			break
		}
	}
	return err
}

// inTransfer returns a clause during a transfer, and otherwise "".
func (w *writer) inTransfer(clause string) string {
	if w.transfer {
		return clause
	}
	return ""
}

// expectTransfer excludes other replicas until the commit, and checks that the batch continues the stored flushes.
func (w *writer) expectTransfer(ctx context.Context, b *telemetry.Batch) error {
	if err := w.lockStored(ctx, b.Shard); err != nil {
		return err
	}
	at, err := w.watermarks(ctx)
	if err == nil && (!follows(b, at) || at[laneOf{b.Shard, laneTransfer}].index != b.From) {
		return ErrTransferMoved
	}
	return err
}

// recordTransfer writes the journal, the watermarks and the progress.
func (w *writer) recordTransfer(ctx context.Context, t *Transfer, after *Transferred) error {
	note, err := json.Marshal(after)
	if err != nil {
		return fmt.Errorf("encode progress: %w", err)
	}
	namespace, shard := int64(w.db.cfg.Namespace), int64(t.Flushes[0].Shard)
	var all pgx.Batch
	for _, f := range t.Flushes {
		if f.To > t.JournalAfter && !f.Expired {
			all.Queue(insertJournal, w.cluster, namespace, shard, int16(telemetry.LaneLive),
				int64(f.From), int64(f.To), int64(len(f.Rows)), encodeJournal(f.Batch, f.Rows))
		}
	}
	for lane := range int16(telemetry.Lanes) {
		all.Queue(beginWatermark, w.cluster, namespace, shard, lane, int64(after.Index), nil)
	}
	all.Queue(noteTransfer, w.cluster, namespace, shard, int64(after.Index), string(note))
	ctx, cancel := w.db.bounded(ctx)
	defer cancel()
	return w.conn.SendBatch(ctx, &all).Close()
}

func (w *writer) copyRollups(ctx context.Context, flushes []store.Flush, stored *Contents) error {
	var list []*store.Rollup
	for _, f := range flushes {
		list = append(list, f.Rollups...)
	}
	if len(list) == 0 {
		return nil
	}
	stored.addRollups(list)
	ctx, cancel := w.db.bounded(ctx)
	defer cancel()
	return insertRollups(ctx, w.conn, list)
}

// mergeFlushes combines the flushes into one batch, with the latest state of each device and anomaly and without duplicate
// readings. rows is the number of readings before their removal.
func mergeFlushes(t *Transfer) (b *telemetry.Batch, rows int) {
	first, last := t.Flushes[0], t.Flushes[len(t.Flushes)-1]
	b = &telemetry.Batch{Namespace: first.Namespace, Shard: first.Shard, From: first.From, To: last.To}
	for _, f := range t.Flushes {
		b.Devices = append(b.Devices, f.Devices...)
		b.Sensors = append(b.Sensors, f.Sensors...)
		b.Updates = append(b.Updates, f.Updates...)
		b.Anomalies = append(b.Anomalies, f.Anomalies...)
		rows += len(f.Rows)
	}
	b.Devices = latestBy(b.Devices, func(id string) string { return id })
	b.Sensors = latestBy(b.Sensors, func(name string) string { return name })
	b.Updates = latestBy(b.Updates, func(u telemetry.DeviceUpdate) string { return u.Device })
	b.Anomalies = latestBy(b.Anomalies, func(a telemetry.Anomaly) string { return a.ID })
	b.Rows = make([]telemetry.Row, 0, rows)
	for _, f := range t.Flushes {
		devices, sensors := positionsIn(b.Devices, f.Devices), positionsIn(b.Sensors, f.Sensors)
		for _, r := range f.Rows {
			r.Device, r.Sensor = devices[r.Device], sensors[r.Sensor]
			r.Again = r.Received < t.DistinctBefore
			b.Rows = append(b.Rows, r)
		}
	}
	slices.SortFunc(b.Rows, func(x, y telemetry.Row) int {
		return cmp.Or(compareReadings(&x, &y), cmp.Compare(x.Received, y.Received))
	})
	b.Rows = slices.CompactFunc(b.Rows, func(x, y telemetry.Row) bool { return x.Again && y.Again && compareReadings(&x, &y) == 0 })
	return b, rows
}

// compareReadings follows the index of telemetry, and returns 0 for equal readings.
func compareReadings(x, y *telemetry.Row) int {
	if x.Device != y.Device {
		return cmp.Compare(x.Device, y.Device)
	}
	return cmp.Or(cmp.Compare(x.Time, y.Time), cmp.Compare(x.Sensor, y.Sensor), cmp.Compare(math.Float64bits(x.Value), math.Float64bits(y.Value)))
}

// latestBy sorts a list by key, and keeps the last element of each key.
func latestBy[T any](list []T, key func(T) string) []T {
	slices.Reverse(list)
	slices.SortStableFunc(list, func(a, b T) int { return cmp.Compare(key(a), key(b)) })
	return slices.CompactFunc(list, func(a, b T) bool { return key(a) == key(b) })
}

func positionsIn(sorted, names []string) []uint32 {
	out := make([]uint32, len(names))
	for i, name := range names {
		n, _ := slices.BinarySearch(sorted, name)
		out[i] = uint32(n)
	}
	return out
}
