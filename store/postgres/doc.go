// Package postgres is the shared store: one PostgreSQL database, better with
// TimescaleDB in it, into which the leader of each shard writes the compacted
// batches of its log, each exactly once.
//
// # What it owns
//
// The tables of FORMAT.md in one schema of one database, at most Config.Conns
// connections, and one goroutine that connects, migrates the schema, asks an idle
// database every few seconds whether it is still there, checks TimescaleDB's
// jobs (Alarms), adapts its chunks to the ingest rate, and looks after the partitions of a plain table.
// One database (or schema, with search_path) serves
// one cluster.
//
// # Invariants
//
//   - rows of a lane of shard s in the database = rows of that lane in s's log up to
//     flush_watermarks.last_index, except, in the live lane, those of the gap that the
//     row of the backlog lane describes. Rows and watermarks change in one transaction,
//     whose last statements are a compare-and-set of the watermark of every batch in it.
//     So a repeated write, and one of a deposed leader, change nothing. If a transaction
//     has several batches, only such a one is left out.
//   - A term never goes back: once a leader of term t has written, no earlier one
//     can.
//   - Every row of a committed batch is in telemetry, or in dead_letters with the
//     server's reason.
//   - A reader's rows and watermark come from one snapshot.
//
// # What it does not do
//
// It does not decide what an unexpected watermark means: the caller finds out whether the
// database has lost its latest rows, and package lineage whether it has another history. It buffers no rows,
// because the log keeps them while the database is away. It drops rows by age only if
// Config.Retention says so.
//
// # Promises under concurrency and failure
//
// All methods may be called from any goroutine. Open does not wait for the
// server; calls fail at once with store.ErrUnavailable while there is none, and
// go on by themselves when it is back, or when another one answers at the same
// address. When Write returns nil, the batch is committed (synchronous_commit is
// turned on where it is off), on the synchronous standbys too. When it returns an error
// that is no *store.WatermarkError, the batch may be committed or not: Confirm tells, and
// writing the same batch again is always safe. Watermarks also tells what a standby may
// still lack. A session of ours that falls silent inside a transaction is ended by the
// server after Config.IdleTimeout, so that its locks do not keep a successor waiting for
// longer.
//
// # Rights
//
// The least that works is three roles. The owner runs the migrations (Migrate):
//
//	create role sluice_owner login; grant create on schema public to sluice_owner;
//
// The nodes run with Config.ManualMigrations as
//
//	create role sluice_writer login;
//	grant select on sluice_schema_version to sluice_writer;
//	grant select, insert, delete on telemetry, telemetry_marked, telemetry_rollups, telemetry_marked_rollups, device_changes to sluice_writer;
//	grant select on telemetry_1m, telemetry_1h to sluice_writer; -- else buckets are computed from the readings
//	grant select, insert, update, delete on dead_letters, dead_messages, feed_journal to sluice_writer;
//	grant select, insert, update on flush_watermarks to sluice_writer;
//	grant select, insert, update, delete on devices, anomalies to sluice_writer;
//	grant execute on function changes_expire, future_expire, marked_expire, telemetry_expire to sluice_writer;
//	grant execute on function telemetry_partition to sluice_writer; -- plain PostgreSQL only
//
// and dashboards as
//
//	create role sluice_reader login;
//	grant select on telemetry, telemetry_marked, telemetry_states, telemetry_rollups, telemetry_marked_rollups, telemetry_1m, telemetry_1h, devices, device_changes, anomalies, dead_letters, flush_watermarks to sluice_reader;
//	grant select on telemetry_latest, telemetry_valid, telemetry_valid_1m, telemetry_valid_1h, sensor_declarations to sluice_reader;
//
// TimescaleDB's jobs (compression, retention, refresh) follow the configuration of the
// process that migrates. Without ManualMigrations the nodes' role owns the tables. CREATE EXTENSION
// timescaledb needs a superuser once, before the first migration; without the
// extension the readings go into plain partitions.
//
// The tables are in FORMAT.md, the reasons in DESIGN.md.
//
//	db, err := postgres.Open(logger, reg, postgres.Config{URL: url, Cluster: identity.ClusterID})
//	err = db.Write(ctx, batch)                  // all of it and the watermark, or nothing
//	at, err := db.Watermarks(ctx, batch.Shard)        // per lane
//	points, at, err := db.Read(ctx, batch.Shard, store.Query{Device: "sensor-001", To: math.MaxInt64, Limit: 1000})
//	err = db.Close()
package postgres
