package tables

import (
	"context"
	"errors"
	"fmt"

	"github.com/sluice-iot/sluice/telemetry"
)

// position is a row of sluice_table_positions.
type position struct {
	cursor    string // empty before the first write
	deletions uint64
}

// errMoved means that another node has written, or that the database has lost transactions.
var errMoved = errors.New("the position in the database has changed")

const (
	insertPosition = `insert into sluice_table_positions as p (target, writer, shard) values ($1, $2, $3)
		on conflict (target, writer, shard) do update set cursor = p.cursor returning cursor, deletions`
	updatePositions = `update sluice_table_positions p set cursor = s.next, deletions = s.deletions
		from unnest($3::integer[], $4::text[], $5::text[], $6::bigint[]) s(shard, saved, next, deletions)
		where target = $1 and writer = $2 and p.shard = s.shard and cursor = s.saved`
	countPositions = `select count(*) from sluice_table_positions join unnest($3::integer[], $4::text[]) s(shard, cursor) using (shard, cursor)
		where target = $1 and writer = $2 and to_regclass($5) is not null`
)

// loadPosition waits for a transaction of the previous leader, because it locks the row.
func (db *database) loadPosition(ctx context.Context, shard telemetry.ShardID) (p position, err error) {
	if err := db.conn.QueryRow(ctx, insertPosition, db.def.sqlName, db.def.ID, int32(shard)).Scan(&p.cursor, &p.deletions); err != nil {
		return p, fmt.Errorf("read the position of shard %d: %w", shard, err)
	}
	return p, nil
}

// movePositions begins each transaction with rows, so that only one node can write the readings after a position.
func (db *database) movePositions(ctx context.Context, steps []step) error {
	var shards []int32
	var saved, next []string
	var deletions []uint64
	for _, x := range steps {
		shards = append(shards, int32(x.state.id))
		saved = append(saved, x.state.saved.cursor)
		next = append(next, x.position().cursor)
		deletions = append(deletions, x.deletions)
	}
	tag, err := db.conn.Exec(ctx, updatePositions, db.def.sqlName, db.def.ID, shards, saved, next, deletions)
	if err == nil && tag.RowsAffected() != int64(len(steps)) {
		return errMoved
	}
	return err
}

// checkPositions notices a restore of the database or a dropped table, also while no device sends.
func (db *database) checkPositions(ctx context.Context, states map[telemetry.ShardID]*shardState) error {
	var shards []int32
	var saved []string
	for id, state := range states {
		shards = append(shards, int32(id))
		saved = append(saved, state.saved.cursor)
	}
	var equal int
	err := db.conn.QueryRow(ctx, countPositions, db.def.sqlName, db.def.ID, shards, saved, db.table).Scan(&equal)
	if err == nil && equal != len(shards) {
		return errMoved
	}
	return err
}
