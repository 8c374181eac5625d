package query

import (
	"strings"

	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/query/aggregate"
	"github.com/sluice-iot/sluice/store"
)

// cursor resumes after a row.
func (q *bucketsQuery) cursor(last *aggregate.Position) string {
	if !q.Plain() {
		return httpapi.EncodeCursor(httpapi.CursorDerived, q.scope, wire.AppendString(wire.AppendString(wire.AppendInt(nil, last.Start), last.Sensor), last.Owner))
	}
	c := encodeBucketCursor(&store.Aggregate{Device: last.Owner, StepMicros: q.Step}, &store.Bucket{Start: last.Start, Sensor: last.Sensor})
	if q.Calendar != nil {
		c = httpapi.EncodeCursor(httpapi.CursorCalendar, q.Calendar.String(), []byte(c))
	}
	if q.device == "" {
		c = httpapi.EncodeCursor(httpapi.CursorDevices, q.selection.scope(), []byte(last.Owner+" "+c))
	}
	return c
}

func (q *bucketsQuery) resume(cursor string) error {
	if q.Plain() {
		return q.resumePlain(cursor)
	}
	b, err := httpapi.DecodeCursor(httpapi.CursorDerived, q.scope, cursor)
	if err != nil {
		return err
	}
	r := wire.NewReader(b)
	if q.After = (&aggregate.Position{Start: r.Int(), Sensor: r.String(), Owner: r.String()}); r.Err() != nil {
		return httpapi.InvalidCursor(cursor)
	}
	return nil
}

func (q *bucketsQuery) resumePlain(cursor string) error {
	device := q.device
	if device == "" {
		b, err := httpapi.DecodeCursor(httpapi.CursorDevices, q.selection.scope(), cursor)
		if err != nil {
			return err
		}
		device, cursor, _ = strings.Cut(string(b), " ")
	}
	if q.Calendar != nil {
		b, err := httpapi.DecodeCursor(httpapi.CursorCalendar, q.Calendar.String(), cursor)
		if err != nil {
			return err
		}
		cursor = string(b)
	}
	last, err := decodeBucketCursor(&store.Aggregate{Device: device, StepMicros: q.Step}, cursor)
	if err == nil {
		q.After = &aggregate.Position{Owner: device, Start: last.Start, Sensor: last.Sensor}
	}
	return err
}
