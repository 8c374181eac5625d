package tables

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/telemetry"
)

// erase applies the deletions of a batch to the rows of earlier batches.
func (db *database) erase(ctx context.Context, b *batch) error {
	if len(b.deleted)+len(b.ranges) == 0 {
		return nil
	}
	current := *db // the encoder of the batch keeps its layout, to which other nodes may have added columns
	if err := current.load(ctx); err != nil {
		return err
	}
	var statements pgx.Batch
	statements.Queue(liftLimit)
	for _, d := range b.deleted {
		statements.Queue(fmt.Sprintf("delete from %s where %s = $1", db.table, quote(db.def.DeviceColumn)), d.Device)
		if db.def.AlertsTable != "" {
			statements.Queue(fmt.Sprintf("delete from %s where device_id = $1", quote(db.def.AlertsTable)), d.Device)
		}
	}
	for i := range b.ranges {
		current.eraseRange(&statements, &b.ranges[i])
	}
	return db.conn.SendBatch(ctx, &statements).Close()
}

// sqlTime limits the open ends of a range to the times that PostgreSQL has.
func sqlTime(at int64) time.Time {
	const first, last = -2e17, 9e18
	return time.UnixMicro(min(max(at, first), last)).UTC()
}

// eraseRange empties the cells of a sensor, and deletes the rows that then have no value.
func (db *database) eraseRange(statements *pgx.Batch, d *telemetry.RangeDeletion) {
	args := []any{d.Device, sqlTime(d.From), sqlTime(d.To)}
	where := fmt.Sprintf("%s = $1 and %[2]s >= $2 and %[2]s < $3", quote(db.def.DeviceColumn), quote(db.def.TimeColumn))
	var cells []string
	if c := db.sensors[d.Sensor]; c != nil {
		cells = append(cells, c.name)
	}
	valueless := db.def.fixedColumns()
	for _, c := range db.def.Columns {
		if c.Attribute != "" {
			valueless = append(valueless, c.Name)
		}
		if d.Attribute && c.Attribute == d.Sensor {
			cells = append(cells, c.Name)
		}
	}
	for _, name := range cells {
		if db.columns[name].required { // the row cannot exist without the value
			statements.Queue(fmt.Sprintf("delete from %s where %s", db.table, where), args...)
			return
		}
		statements.Queue(fmt.Sprintf("update %s set %[2]s = null where %[3]s and %[2]s is not null", db.table, quote(name), where), args...)
	}
	empty := []string{where}
	if other := quote(db.def.OtherColumn); db.columns[db.def.OtherColumn] != nil {
		remove := fmt.Sprintf("update %s set %[2]s = nullif(%[2]s - $4::text, '{}') where %[3]s and %[2]s ? $4::text", db.table, other, where)
		statements.Queue(remove, append(args, d.Sensor)...)
		empty = append(empty, other+" is null")
	}
	for name := range db.columns {
		if !slices.Contains(valueless, name) {
			empty = append(empty, quote(name)+" is null")
		}
	}
	statements.Queue(fmt.Sprintf("delete from %s where %s", db.table, strings.Join(empty, " and ")), args...)
}
