package model

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
)

const (
	// boundarySensor has readings on both sides of the next full hour, where a new chunk begins.
	boundarySensor = "boundary"
	// boundaryReadings on each side are enough for a compressed batch.
	boundaryReadings = 30
)

func (r *run) canMeetAtChunk() bool { return r.canSort() && r.plan.Window }

// meetAtChunk lets the windows of all shards reach a new chunk while another writer is creating it. All rows must be visible.
func (r *run) meetAtChunk(ctx context.Context, _ int) error {
	boundary := time.Now().Truncate(time.Hour).Add(time.Hour)
	value := float64(r.unique())
	var messages []message
	for _, d := range devices {
		for i := range int64(2 * boundaryReadings) {
			messages = append(messages, message{readingKey(readingKind, d, boundary.UnixMicro()-boundaryReadings+i, boundarySensor, value)})
		}
	}
	err := r.sql(ctx, func(conn *pgx.Conn) error {
		return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
			const insert = "insert into telemetry (time, device_id, sensor, value, score, received, quality) values ($1, 'other-writer', $2, $3, 0, now(), 0)"
			if _, err := tx.Exec(ctx, insert, boundary, boundarySensor, value); err != nil {
				return err
			}
			p, err := r.newPublisher(r.anyNode().MQTT)
			if err != nil {
				return err
			}
			defer p.Close()
			if err := r.publish(ctx, p, messages, false); err != nil {
				return err
			}
			return r.awaitCount(ctx, "a node waits for the chunk or has written to it", 1,
				"select least(1, (select count(*) from pg_locks where not granted) + (select count(*) from telemetry where time >= $1 and value = $2))", boundary, value)
		})
	})
	if err != nil {
		return err
	}
	return r.awaitCount(ctx, "the rows at the boundary", len(messages)+1, "select count(*) from telemetry where sensor = $1 and value = $2", boundarySensor, value)
}

func (r *run) awaitCount(ctx context.Context, subject string, want int, query string, arguments ...any) error {
	return r.retry(ctx, func(ctx context.Context) error {
		return r.sql(ctx, func(conn *pgx.Conn) error {
			var got int
			err := conn.QueryRow(ctx, query, arguments...).Scan(&got)
			if err == nil && got != want {
				err = fmt.Errorf("%s: got %d, want %d", subject, got, want)
			}
			return err
		})
	})
}
