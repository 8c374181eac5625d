package tables

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/sluice-iot/sluice/internal/features/views"
	"github.com/sluice-iot/sluice/store/postgres"
)

// layout is the structure of the table.
type layout struct {
	own, partitioned, hypertable bool
	compresses                   bool // a COPY can write compressed batches
	columns                      map[string]*column
	sensors                      map[string]*column // by sensor
	// frozen is set if the role may not add columns.
	frozen bool
}

const (
	selectTable = `select coalesce(obj_description(oid, 'pg_class') = $2, false), relkind = 'p',
		coalesce((select extversion from pg_extension where extname = 'timescaledb'), '') from pg_class where oid = to_regclass($1)`
	selectHypertable = `select count(*) > 0, coalesce(bool_or(compression_enabled), false) from timescaledb_information.hypertables
		where to_regclass(format('%I.%I', hypertable_schema, hypertable_name)) = to_regclass($1)`
	selectColumns = `select attname, atttypid, atttypmod, format_type(atttypid, null), attnotnull and not atthasdef and attidentity = ''
		from pg_attribute where attrelid = to_regclass($1) and attnum > 0 and not attisdropped and attgenerated = ''`
)

// load reads the layout.
func (db *database) load(ctx context.Context) error {
	var version string
	if err := db.conn.QueryRow(ctx, selectTable, db.table, ownMark).Scan(&db.own, &db.partitioned, &version); err != nil {
		return fmt.Errorf("find the table: %w", err)
	}
	if version != "" {
		if err := db.conn.QueryRow(ctx, selectHypertable, db.table).Scan(&db.hypertable, &db.compresses); err != nil {
			return err
		}
		db.compresses = db.compresses && postgres.IsTested(version)
	}
	db.columns = map[string]*column{}
	var c column
	rows, _ := db.conn.Query(ctx, selectColumns, db.table) // ForEachRow returns the error
	_, err := pgx.ForEachRow(rows, []any{&c.name, &c.oid, &c.modifier, &c.typeName, &c.required}, func() error {
		db.columns[c.name] = new(c)
		return nil
	})
	if err != nil {
		return err
	}
	return db.loadSensors(ctx)
}

// loadSensors prefers the columns of the setting to those that sensors got earlier.
func (db *database) loadSensors(ctx context.Context) error {
	db.sensors = map[string]*column{}
	declared := db.declaredNames()
	var sensor, name string
	rows, _ := db.conn.Query(ctx, "select sensor, name from sluice_table_columns where target = $1", db.def.sqlName) // ForEachRow returns the error
	_, err := pgx.ForEachRow(rows, []any{&sensor, &name}, func() error {
		if c := db.columns[name]; c != nil && !declared[name] {
			db.sensors[sensor] = c
		}
		return nil
	})
	for _, c := range db.def.Columns {
		if c.Sensor != "" && db.columns[c.Name] != nil {
			db.sensors[c.Sensor] = db.columns[c.Name]
		}
	}
	return err
}

func (db *database) declaredNames() map[string]bool {
	names := map[string]bool{}
	for _, name := range db.def.fixedColumns() {
		names[name] = true
	}
	for _, c := range db.def.Columns {
		names[c.Name] = true
	}
	return names
}

func (db *database) addColumn(ctx context.Context, name, sqlType string) error {
	if name == "" || db.columns[name] != nil {
		return nil
	}
	return db.exec(ctx, fmt.Sprintf("alter table %s add column %s %s", db.table, quote(name), sqlType))
}

// assign records the column of a sensor, so that all nodes use it, and deletions find it after the setting has changed.
func (db *database) assign(ctx context.Context, sensor, name string) error {
	if err := db.exec(ctx, "delete from sluice_table_columns where target = $1 and (sensor = $2 or name = $3)", db.def.sqlName, sensor, name); err != nil {
		return err
	}
	return db.exec(ctx, "insert into sluice_table_columns values ($1, $2, $3)", db.def.sqlName, sensor, name)
}

func (db *database) addDeclaredColumns(ctx context.Context) error {
	if err := db.load(ctx); err != nil {
		return err
	}
	if c := db.columns[db.def.TimeColumn]; c == nil || !c.isTime() {
		return fmt.Errorf("it has no timestamp column %s: set time_column", quote(db.def.TimeColumn))
	}
	if c := db.columns[db.def.DeviceColumn]; c == nil || !c.isText() {
		return fmt.Errorf("it has no text column %s: set device_column", quote(db.def.DeviceColumn))
	}
	for _, c := range db.def.Columns {
		err := db.addColumn(ctx, c.Name, sqlTypes[c.Type])
		if err == nil && c.Sensor != "" {
			err = db.assign(ctx, c.Sensor, c.Name)
		}
		if err != nil {
			return err
		}
	}
	if err := db.addColumn(ctx, db.def.ScoreColumn, "real"); err != nil {
		return err
	}
	if err := db.addColumn(ctx, db.def.ReceivedColumn, "timestamptz"); err != nil {
		return err
	}
	return db.load(ctx)
}

// checkLayout refuses a table in which every row would fail.
func (db *database) checkLayout() error {
	known := db.declaredNames()
	for _, c := range db.sensors {
		known[c.name] = true
	}
	for _, name := range slices.Sorted(maps.Keys(db.columns)) {
		c := db.columns[name]
		fits := true
		switch {
		case name == db.def.TimeColumn || name == db.def.ReceivedColumn:
			fits = c.isTime()
		case name == db.def.OtherColumn:
			fits = c.oid == pgtype.JSONBOID
		case known[name]:
			fits = c.holdsValues()
		case c.required:
			return fmt.Errorf("the column %s needs a value: list it in columns, or give it a default", quote(name))
		}
		if !fits {
			return fmt.Errorf("the column %s has the unsuitable type %s: choose another column", quote(name), c.typeName)
		}
	}
	return nil
}

// takenNames returns the names that a new sensor cannot get.
func (db *database) takenNames() map[string]bool {
	taken := db.declaredNames()
	for _, c := range db.sensors {
		taken[c.name] = true
	}
	for name, c := range db.columns {
		taken[name] = taken[name] || !c.holdsValues()
	}
	return taken
}

// nameFor returns the column that a sensor is to get, which may exist. It returns "" if the sensor has one, or cannot get one.
func (db *database) nameFor(sensor string, taken map[string]bool) string {
	if db.sensors[sensor] != nil || len(db.sensors) >= views.ColumnsMax {
		return ""
	}
	name := db.def.ColumnPrefix + sensor
	if db.columns[name] == nil || taken[name] {
		name = views.FreeName(name, taken)
	}
	if db.frozen && db.columns[name] == nil {
		return ""
	}
	return name
}

// addSensors gives columns to the new sensors of a batch.
func (db *database) addSensors(ctx context.Context, b *batch) error {
	if db.def.OtherSensors != otherColumns {
		return nil
	}
	first, taken := b.firstValues(), db.takenNames()
	if !slices.ContainsFunc(first, func(v value) bool { return db.nameFor(b.keys[v.key].Sensor, taken) != "" }) {
		return nil
	}
	frozen := db.frozen
	err := db.extend(ctx, func() error {
		taken := db.takenNames()
		for _, v := range first {
			sensor := b.keys[v.key].Sensor
			name := db.nameFor(sensor, taken)
			if name == "" {
				continue
			}
			if err := db.addColumn(ctx, name, sqlTypes[typeOf(b.plain(v))]); err != nil {
				return err
			}
			if err := db.assign(ctx, sensor, name); err != nil {
				return err
			}
			taken[name] = true
			db.sensors[sensor] = &column{name: name} // until the layout is read again
		}
		return nil
	})
	if err == nil && db.frozen && !frozen { // the existing columns can still be assigned
		return db.addSensors(ctx, b)
	}
	return err
}

// The SQLSTATEs with which a table refuses further columns.
const (
	stateNoPrivilege    = "42501"
	stateTooManyColumns = "54011"
)

// extend adds columns to the current layout, unless the table refuses them.
func (db *database) extend(ctx context.Context, add func() error) error {
	err := db.alter(ctx, func() error {
		if err := db.load(ctx); err != nil {
			return err
		}
		return add()
	})
	if hasState(err, stateNoPrivilege, stateTooManyColumns) && !db.frozen {
		db.frozen = true
	} else if err != nil {
		return fmt.Errorf("add a column: %w", err)
	}
	return db.load(ctx)
}
