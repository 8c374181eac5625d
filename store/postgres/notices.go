package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/internal/lib/alarm"
)

// Notices describes conditions that need no immediate action. The texts are the same on all nodes. It does not block.
func (db *DB) Notices() (notices []string) {
	db.mu.Lock()
	version := db.version
	conflicts := db.userConflicts
	db.mu.Unlock()
	if version != "" && !db.trusts(version) {
		notices = append(notices, fmt.Sprintf("database: this release was tested with TimescaleDB %s, but not with %s: %s",
			strings.Join(testedVersions, ", "), version, versionRemedy(version)))
	}
	if failsJobs(version, int(db.serverVersion.Load())) {
		notices = append(notices, fmt.Sprintf("database: on this release of PostgreSQL, TimescaleDB %s records every job as failed: update it to %s",
			version, testedVersions[0]))
	}
	if db.layouts().unsafe() {
		notices = append(notices, "database: queries are slower while compressed chunks have text outside their segments: "+
			"see sluice_layout.unsafe_chunks, and \"Conversion\" in docs/reference/old-databases.md")
	}
	if t := &db.layouts()[tableReadings]; t.batches && !t.Indexable {
		notices = append(notices, "database: queries of all devices are slower, because batches cannot be indexed by time: "+
			"as a superuser, GRANT CREATE ON SCHEMA _timescaledb_internal to the owner of the tables")
	}
	for _, text := range slices.Concat(db.obstacles(), conflicts) {
		notices = append(notices, "database: "+text)
	}
	return notices
}

func (all *layouts) unsafe() bool {
	return slices.ContainsFunc(all[:], func(t tableLayout) bool { return t.UnsafeChunks > 0 })
}

// selectUnprotected returns the name of the database, if it has unsafe chunks and new sessions may use bulk decompression.
const selectUnprotected = `select coalesce(min(quote_ident(datname)), '') from pg_database d
	where datname = current_database() and exists (select from sluice_layout where unsafe_chunks > 0)
	and not exists (select from pg_db_role_setting s where s.setdatabase in (0, d.oid) and s.setrole = 0
		and s.setconfig && array[$1 || '=off', $1 || '=false'])
	and not exists (select from pg_settings where name = $1 and setting = 'off' and source in ('configuration file', 'command line'))`

// selectProtectionRefused replaces selectUnprotected for a role that cannot read the settings of the database.
const selectProtectionRefused = `select coalesce(min(quote_ident(current_database())), '') from sluice_layout where protection <> 'database'`

// protectionAlarms reports that sluice_protect lacks the privilege to protect other roles.
func (db *DB) protectionAlarms(ctx context.Context, c *conn) ([]alarm.Alarm, error) {
	const setting = "timescaledb.enable_bulk_decompression"
	if !db.layouts().unsafe() {
		return nil, nil
	}
	var name string
	err := c.QueryRow(ctx, selectUnprotected, setting).Scan(&name)
	if sqlState(err) == codePrivilege {
		err = c.QueryRow(ctx, selectProtectionRefused).Scan(&name)
	}
	if err != nil || name == "" {
		return nil, err
	}
	return []alarm.Alarm{alarm.Newf(alarm.DatabaseUnprotected, "",
		"database: CREATE TABLE AS and materialized views can copy damaged text or crash the server: run ALTER DATABASE %s SET %s = off as its owner",
		name, setting)}, nil
}
