package postgres

import (
	"context"
	"encoding/json/jsontext"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

// upsertMax is how many rows one upsert holds: enough to make the round trip
// cheap, and 16 MiB when every device has as many attributes as it may.
const upsertMax = 1000

// upsertDevices stores the last state of devices. Times only widen: a database
// that fell back to an older state gets the same rows once more.
func (w *writer) upsertDevices(ctx context.Context, lo, hi int) error {
	n := hi - lo
	ids, attributes := make([]string, n), make([]string, n)
	first, last := make([]time.Time, n), make([]time.Time, n)
	for i, u := range w.updates[lo:hi] {
		ids[i], attributes[i] = u.Device, attributesJSON(u.Attributes)
		first[i], last[i] = time.UnixMicro(u.FirstSeen), time.UnixMicro(u.LastSeen)
	}
	sql := upsertDevices + w.inTransfer(unlessDeviceIsNewer)
	if w.requests[0].deferred {
		sql = updateDevices
	}
	_, err := w.exec(ctx, sql, ids, attributes, first, last)
	return err
}

const upsertDevices = `insert into devices as d (device_id, attributes, first_seen, last_seen)
	select device_id, attributes::jsonb, first_seen, last_seen
	from unnest($1::text[], $2::text[], $3::timestamptz[], $4::timestamptz[]) as u(device_id, attributes, first_seen, last_seen)
	on conflict (device_id) do update set attributes = excluded.attributes,
	first_seen = least(d.first_seen, excluded.first_seen),
	last_seen = greatest(excluded.last_seen, case when d.last_seen < now() + interval '1 hour' then d.last_seen end)` // else a clock was ahead

// updateDevices inserts nothing, because a device may have been deleted since its state was read.
const updateDevices = `update devices d set attributes = u.attributes::jsonb,
	last_seen = greatest(u.last_seen, case when d.last_seen < now() + interval '1 hour' then d.last_seen end)
	from unnest($1::text[], $2::text[], $3::timestamptz[], $4::timestamptz[]) as u(device_id, attributes, first_seen, last_seen)
	where d.device_id = u.device_id and (d.last_seen <> u.last_seen or d.attributes <> u.attributes::jsonb)`

// UpdateDevices stores b.Updates in the existing rows of devices. b has no rows, and From and To are the watermark of the
// live lane, which fences the update like a Write.
func (db *DB) UpdateDevices(ctx context.Context, b *telemetry.Batch) error {
	if err := db.writeAlone(ctx, &request{batch: b, deferred: true}); err != nil {
		return fmt.Errorf("update the devices of shard %d: %w", b.Shard, explain(err))
	}
	return nil
}

// attributesJSON is an object of texts.
func attributesJSON(list []telemetry.Attribute) string {
	b := append(make([]byte, 0, 256), '{')
	for i, a := range list {
		if i > 0 {
			b = append(b, ',')
		}
		b, _ = jsontext.AppendQuote(b, a.Key) // it replaces invalid UTF-8
		b, _ = jsontext.AppendQuote(append(b, ':'), a.Value)
	}
	return string(append(b, '}'))
}

func (w *writer) upsertAnomalies(ctx context.Context, lo, hi int) error {
	n := hi - lo
	var texts [8][]string // id, device, sensor, cause, shares, wave, detail, alert
	for i := range texts {
		texts[i] = make([]string, n)
	}
	var numbers [5][]float64 // severity, value, expected, low, high
	for i := range numbers {
		numbers[i] = make([]float64, n)
	}
	opened, closed, normal := make([]time.Time, n), make([]*time.Time, n), make([]bool, n)
	for i, a := range w.anomalies[lo:hi] {
		texts[0][i], texts[1][i], texts[2][i], texts[3][i] = a.ID, a.Device, a.Sensor, a.Cause
		texts[4][i], texts[6][i] = descriptionOf(&a)
		texts[7][i] = alertColumn(&a)
		texts[5][i], normal[i] = a.Wave, a.Normal
		numbers[0][i], numbers[1][i], numbers[2][i], numbers[3][i], numbers[4][i] = a.Severity, a.Value, a.Expected, a.Low, a.High
		opened[i] = time.UnixMicro(a.Opened)
		if a.Closed != 0 {
			t := time.UnixMicro(a.Closed)
			closed[i] = &t
		}
	}
	if w.foreign > 0 {
		if _, err := w.exec(ctx, deleteForeignAnomalies, w.cluster, texts[0], texts[1], opened); err != nil {
			return err
		}
	}
	_, err := w.exec(ctx, upsertAnomalies+w.inTransfer(unlessAnomalyIsClosed),
		w.cluster, texts[0], texts[1], texts[2], texts[3], numbers[0], numbers[1], numbers[2], numbers[3], numbers[4], opened, closed, texts[4], texts[5], normal, texts[6], texts[7])
	return err
}

// descriptionOf returns the fields as the API has them.
func descriptionOf(a *telemetry.Anomaly) (shares, detail string) {
	typed := a.Typed()
	return typed.Shares, typed.Detail
}

// deleteForeignAnomalies removes the rows that another history has stored for the same anomalies. A claim adopts those only if
// the database has a lineage record, which it lacks if it was written before version 1.0.
const deleteForeignAnomalies = `delete from anomalies a using unnest($2::text[], $3::text[], $4::timestamptz[]) as u(id, device_id, opened)
	where a.device_id = u.device_id and a.opened = u.opened and a.id = u.id and a.cluster <> $1`

const upsertAnomalies = `insert into anomalies (cluster, id, device_id, sensor, cause, severity, value, expected, low, high, opened, closed, shares, wave, normal, found_by, detail, alert)
	select $1, id, device_id, sensor, cause, severity, value, expected, low, high, opened, closed, shares, nullif(wave, ''), normal, substring(id from '^(.*):'), detail,
		nullif(alert, '')::jsonb
	from unnest($2::text[], $3::text[], $4::text[], $5::text[], $6::float8[], $7::float8[], $8::float8[], $9::float8[], $10::float8[],
		$11::timestamptz[], $12::timestamptz[], $13::text[], $14::text[], $15::bool[], $16::text[], $17::text[])
	as u(id, device_id, sensor, cause, severity, value, expected, low, high, opened, closed, shares, wave, normal, detail, alert)
	on conflict (cluster, id) do update set device_id = excluded.device_id, sensor = excluded.sensor, cause = excluded.cause,
	severity = excluded.severity, value = excluded.value, expected = excluded.expected, low = excluded.low, high = excluded.high,
	opened = excluded.opened, closed = excluded.closed, shares = excluded.shares, wave = excluded.wave, normal = excluded.normal, detail = excluded.detail,
	alert = excluded.alert`
