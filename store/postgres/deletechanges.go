package postgres

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/telemetry"
)

// deletedChanges selects the values that an attribute ($2) of a device ($1) got in a period ($3, $4). A change whose reading
// still exists is a correction, and stays.
const deletedChanges = `device_changes c where device_id = $1 and attribute = $2 and changed >= $3 and changed < $4 and value is not null
	and not exists (select from telemetry_marked m where m.device_id = $1 and m.sensor = $2 and m.time >= $3 and m.time < $4 and m.time = c.changed)`

const insertChange = `insert into device_changes (device_id, attribute, value, changed, position) `

var deleteChangesSteps = []string{
	// A value that outlasts the period begins again at its first remaining reading.
	insertChange + `select l.device_id, l.attribute, l.value, r.time, l.position
		from (select * from ` + deletedChanges + ` order by changed desc, position desc limit 1) l,
			(select time, text from telemetry_marked where device_id = $1 and sensor = $2 and time >= $4 and status = 'good' order by time limit 1) r
		where r.text = l.value and not exists (select from device_changes n where n.device_id = $1 and n.attribute = $2
			and n.changed >= $3 and n.changed <= r.time and (n.changed, n.position) > (l.changed, l.position))`,
	// The preceding value ends where the first deleted one began.
	insertChange + `select device_id, attribute, null, changed, position from ` + deletedChanges + ` order by changed, position limit 1`,
	`delete from ` + deletedChanges,
}

// deleteChanges removes the copies of deleted texts from device_changes, after the texts themselves. It may be repeated.
func (db *DB) deleteChanges(ctx context.Context, d *telemetry.RangeDeletion) error {
	return db.change(ctx, func(ctx context.Context, c *conn, _ string) error {
		if _, err := c.Exec(ctx, unpackAll); err != nil {
			return err
		}
		for _, sql := range deleteChangesSteps {
			// See rowSet.statement for the protocol.
			if _, err := c.Exec(ctx, sql, pgx.QueryExecModeSimpleProtocol, d.Device, d.Sensor, clamp(d.From), clamp(d.To)); err != nil {
				return err
			}
		}
		return nil
	})
}
