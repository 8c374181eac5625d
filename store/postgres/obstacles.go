package postgres

import (
	"context"
	"fmt"
)

// wantsBatches reports whether the configuration asks for direct compression.
func (db *DB) wantsBatches() bool {
	return db.cfg.Columnar == ColumnarAlways || db.cfg.BatchWindow > 0 && db.cfg.Columnar != ColumnarNever
}

const selectObstacle = `select case
		when exists (select from pg_trigger where tgrelid = s.hypertable) then 'it has a trigger or a foreign key'
		when exists (select from pg_index where indrelid = s.hypertable and (indisunique or indisexclusion)) then 'it has a unique index'
		when exists (select from pg_publication where puballtables) or exists (select from pg_publication_tables
			where schemaname = '_timescaledb_internal' or (schemaname, tablename) = (current_schema(), l.name)) then 'a publication would miss them'
		when (s.segmentby, s.orderby) is distinct from (l.segments, quote_ident(l.time_column)) then 'its columnstore settings were changed'
		else '' end
	from sluice_layout l left join timescaledb_information.hypertable_compression_settings s on s.hypertable = l.name::regclass
	where l.name = $1`

// findObstacle returns the reason why a table cannot get compressed batches, or "".
func (db *DB) findObstacle(ctx context.Context, c *conn, t *tableLayout) (obstacle string, err error) {
	switch {
	case t.Chunk == 0:
		return "it is not a hypertable", nil
	case db.cfg.CompressAfter == 0 && db.cfg.Columnar != ColumnarAlways:
		return "store.compress_after is 0", nil
	case !db.trusts(c.version):
		return fmt.Sprintf("TimescaleDB %s is untested, and rows need about three times the WAL: %s", c.version, versionRemedy(c.version)), nil
	case db.cfg.TransferTarget:
		return "it is receiving a transfer", nil
	}
	if err := c.QueryRow(ctx, selectObstacle, t.Name).Scan(&obstacle); err != nil {
		return "", fmt.Errorf("check whether %s can get batches: %w", t.Name, err)
	}
	return obstacle, nil
}

// obstacles explains why tables get rows although the configuration asks for batches.
func (db *DB) obstacles() (list []string) {
	for _, t := range db.layouts() {
		if t.obstacle != "" {
			list = append(list, fmt.Sprintf("%s gets no compressed batches because %s", t.Name, t.obstacle))
		}
	}
	return list
}
