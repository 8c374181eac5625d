package tables

import (
	"context"
	"fmt"
	"hash/crc32"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/store"
)

// Partitions cover a month each. The times outside this century share two, so that wrong clocks cannot create many.
const (
	monthFirst = 2000*12 - 1
	monthLast  = 2100 * 12
)

func monthOf(at int64) int {
	t := time.UnixMicro(at).UTC()
	return min(max(t.Year()*12+int(t.Month())-1, monthFirst), monthLast)
}

// bound returns the beginning of a month in SQL.
func bound(month int) string {
	switch {
	case month <= monthFirst:
		return "minvalue"
	case month > monthLast:
		return "maxvalue"
	}
	return fmt.Sprintf("'%d-%02d-01 00:00:00+00'", month/12, month%12+1)
}

// partitionName shortens a long name of a table with its hash.
func partitionName(table string, month int) string {
	const stemMax = 44
	if len(table) > stemMax {
		table = fmt.Sprintf("%s_%08x", strings.ToValidUTF8(table[:stemMax], ""), crc32.ChecksumIEEE([]byte(table)))
	}
	return fmt.Sprintf("%s_%d_%02d", table, month/12, month%12+1)
}

// addPartitions creates the partitions that some rows need. Attaching one does not wait for queries.
func (db *database) addPartitions(ctx context.Context, rows []row) error {
	if !db.own || !db.partitioned {
		return nil
	}
	for _, r := range rows {
		month := monthOf(r[0].time)
		if db.months[month] {
			continue
		}
		name := partitionName(db.def.sqlName, month)
		err := db.alter(ctx, func() error {
			if found, err := db.exists(ctx, name); found || err != nil {
				return err
			}
			return db.exec(ctx, fmt.Sprintf(`create table %[1]s (like %[2]s including defaults including constraints including generated);
				alter table %[2]s attach partition %[1]s for values from (%[3]s) to (%[4]s)`, quote(name), db.table, bound(month), bound(month+1)))
		})
		if err != nil {
			return fmt.Errorf("create the partition %s: %w", name, err)
		}
		db.months[month] = true
	}
	return nil
}

const (
	selectPartitions = `select relname from pg_inherits join pg_class on oid = inhrelid where inhparent = to_regclass($1) and relname = any($2)`
	stateLocked      = "55P03"
)

// dropExpired drops the partitions that are past the retention. While queries hold the table, it leaves them to the next call.
func (db *database) dropExpired(ctx context.Context, now time.Time) error {
	if !db.own || !db.partitioned || db.def.keep == store.Forever {
		return nil
	}
	var expired []string
	for month := monthFirst; month < monthOf(db.def.keep.Cutoff(now.UnixMicro())); month++ {
		expired = append(expired, partitionName(db.def.sqlName, month))
	}
	clear(db.months)
	err := db.alter(ctx, func() error {
		rows, _ := db.conn.Query(ctx, selectPartitions, db.table, expired) // CollectRows returns the error
		names, err := pgx.CollectRows(rows, pgx.RowTo[string])
		for i := 0; i < len(names) && err == nil; i++ {
			err = db.exec(ctx, "drop table "+quote(names[i]))
		}
		return err
	})
	if err != nil && !hasState(err, stateLocked) {
		return fmt.Errorf("drop expired partitions: %w", err)
	}
	return nil
}
