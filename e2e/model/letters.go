package model

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
)

// A constraint refuses the readings of refusedSensor. Each is either one dead letter or, after a replay, one row.
const (
	letterKind    = "dead letter"
	refusedSensor = "refused"
)

func (r *run) addConstraint(ctx context.Context) error {
	check := "sensor <> '" + refusedSensor + "'"
	if r.cfg.Timescale != "" { // it validates compressed chunks despite NOT VALID
		check += " or received < '" + time.Now().Format(time.RFC3339Nano) + "'"
	}
	return r.exec(ctx, "alter table telemetry add constraint model check ("+check+") not valid")
}

func (w *writer) writeLetter(ctx context.Context) error {
	return w.publish(ctx, w.publisher, []message{w.newMessage(letterKind, w.device(), refusedSensor)}, true)
}

func addLetter(device string, content []byte, into observed) error {
	var row struct {
		Time   time.Time
		Sensor string
		Value  json.Number
	}
	if err := json.Unmarshal(content, &row); err != nil {
		return fmt.Errorf("decode dead letter %s: %w", content, err)
	}
	value, err := row.Value.Float64()
	into.add(readingKey(letterKind, device, row.Time.UnixMicro(), row.Sensor, value), present)
	return err
}

func (r *run) readLetters(ctx context.Context, cl *client.Client, into observed) error {
	for l, err := range cl.DeadLetters(ctx, client.ListQuery{}) {
		if err == nil && l.Kind == "reading" {
			err = addLetter(l.Device, l.Content, into)
		}
		if err != nil {
			return err
		}
	}
	for _, d := range devices {
		err := each(cl.Readings(ctx, client.ReadingsQuery{Device: d, Sensor: refusedSensor}), func(x v1.Reading) {
			into.add(readingKey(letterKind, d, int64(x.Time), x.Sensor, float64(x.Value)), present)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func selectLetters(ctx context.Context, conn *pgx.Conn, into observed) error {
	var (
		device  string
		content []byte
	)
	rows, _ := conn.Query(ctx, "select device_id, content from dead_letters where kind = 'reading'") // ForEachRow returns the error
	if _, err := pgx.ForEachRow(rows, []any{&device, &content}, func() error { return addLetter(device, content, into) }); err != nil {
		return err
	}
	return selectRows(ctx, conn, letterKind, "sensor = $1", into)
}

// replayLetters drops the constraint, replays dead letters until the table has none, and adds the constraint again.
func (r *run) replayLetters(ctx context.Context, _ int) error {
	err := r.retry(ctx, func(ctx context.Context) error { return r.exec(ctx, "alter table telemetry drop constraint model") })
	if err != nil {
		return err
	}
	err = r.callAttended(ctx, func(ctx context.Context, cl *client.Client) error {
		for l, err := range cl.DeadLetters(ctx, client.ListQuery{}) {
			if err == nil && l.Kind == "reading" {
				err = cl.ReplayDeadLetter(ctx, l.ID)
			}
			if err != nil {
				return err
			}
		}
		return r.sql(ctx, func(conn *pgx.Conn) error {
			var left int
			if err := conn.QueryRow(ctx, "select count(*) from dead_letters where kind = 'reading'").Scan(&left); err != nil || left == 0 {
				return err
			}
			return fmt.Errorf("%d dead letters remain after the replay", left)
		})
	})
	if err != nil {
		return err
	}
	return r.retry(ctx, r.addConstraint)
}
