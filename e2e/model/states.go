package model

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
)

// stateKind is the latest text of latestSensor, whose history the model ignores. Other marked readings are of readingKind.
const (
	stateKind    = "state"
	latestSensor = "mode"
	mixedSensor  = "mixed"  // has numbers, bad values and texts
	taggedSensor = "tagged" // has only a tagged series
)

// textKey is readingKey for a text state.
func textKey(device string, micros int64, sensor, text string) key {
	return key{readingKind, device, fmt.Sprintf("%016d %s %q", micros, sensor, text)}
}

// markedKey is the key of a reading that has a text or a value, and may have a status.
func markedKey(device string, micros int64, sensor string, value float64, text *string, status string) key {
	k := readingKey(readingKind, device, micros, sensor, value)
	if text != nil {
		k = textKey(device, micros, sensor, *text)
	}
	if status != "" {
		k.name += " " + status
	}
	return k
}

// hasMarks reports whether the load includes marked readings.
func (r *run) hasMarks() bool { return len(r.cfg.Recordings) == 0 }

func (r *run) newText() string { return "S" + strconv.FormatInt(r.unique()%50, 10) }

// mixedMessages returns a number, a bad value and a text of one sensor, and a number of a tagged series.
func (r *run) mixedMessages(device string) []message {
	now := time.Now().UnixMicro()
	return []message{
		{markedKey(device, now-2, mixedSensor, 1, nil, "")},
		{markedKey(device, now-1, mixedSensor, 1, nil, "bad")},
		{textKey(device, now, mixedSensor, r.newText())},
		{readingKey(readingKind, device, now-3, taggedSensor+"{part=cpu}", 1)},
	}
}

func (w *writer) writeState(ctx context.Context) error {
	if !w.hasMarks() {
		return nil
	}
	if repeat := w.unacknowledged; repeat != nil {
		w.unacknowledged = nil
		return w.resendWakeUp(ctx, repeat)
	}
	k, text := key{stateKind, w.device(), latestSensor}, w.newText()
	if err := w.saveRule(ctx); err != nil {
		return err
	}
	alert := key{ruleKind, k.device, ruleName}
	w.model.begin(k, text)
	w.model.begin(alert, ruleAlert(text))
	if err := w.publishState(ctx, k, text); err != nil {
		return err
	}
	w.model.acknowledge(k, text)
	w.model.acknowledge(alert, ruleAlert(text))
	return nil
}

func (w *writer) publishState(ctx context.Context, k key, text string) error {
	if w.rng.IntN(2) == 0 {
		return w.publishWithoutClock(ctx, k, text)
	}
	return w.publish(ctx, w.publisher, []message{{textKey(k.device, time.Now().UnixMicro(), latestSensor, text)}}, false)
}

func (r *run) readStates(ctx context.Context, cl *client.Client, into observed) error {
	return readTexts(ctx, cl, into, stateKind, latestSensor)
}

// readTexts adds the latest texts of some sensors of all devices.
func readTexts(ctx context.Context, cl *client.Client, into observed, kind string, sensors ...string) error {
	for _, id := range devices {
		d, err := cl.Device(ctx, id)
		if err != nil && !errors.Is(err, v1.ErrNotFound) {
			return err
		}
		for _, s := range d.States {
			if slices.Contains(sensors, s.Sensor) {
				into.add(key{kind, id, s.Sensor}, *s.Text)
			}
		}
	}
	return nil
}

func selectMarked(ctx context.Context, conn *pgx.Conn, into observed) error {
	var migrated bool
	if err := conn.QueryRow(ctx, "select to_regclass('telemetry_marked') is not null").Scan(&migrated); err != nil || !migrated {
		return err
	}
	var (
		device, status string
		at             time.Time
		value          float64
		text           *string
	)
	rows, _ := conn.Query(ctx, `select device_id, time, coalesce(value, 0), text, coalesce(nullif(status, 'good'), '')
		from telemetry_marked where sensor = $1`, mixedSensor) // ForEachRow returns the error
	_, err := pgx.ForEachRow(rows, []any{&device, &at, &value, &text, &status}, func() error {
		into.add(markedKey(device, at.UnixMicro(), mixedSensor, value, text, status), present)
		return nil
	})
	return err
}
