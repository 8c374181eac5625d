package query

import (
	"encoding/binary"
	"math"
	"strconv"

	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/store"
)

// readingScope ties a cursor to the list's order too; no device id has a space.
func readingScope(q *store.Query) string {
	if q.Desc {
		return q.Device + " desc"
	}
	return q.Device
}

func encodeReadingCursor(q *store.Query, p *store.Point) string {
	b := binary.AppendVarint(nil, p.Time)
	b = binary.LittleEndian.AppendUint64(b, math.Float64bits(p.Value))
	return httpapi.EncodeCursor(httpapi.CursorReading, readingScope(q), append(b, p.Sensor...))
}

func bucketScope(q *store.Aggregate) string {
	return q.Device + " " + strconv.FormatInt(q.StepMicros, 10)
}

func encodeBucketCursor(q *store.Aggregate, b *store.Bucket) string {
	return httpapi.EncodeCursor(httpapi.CursorBucket, bucketScope(q), append(binary.AppendVarint(nil, b.Start), b.Sensor...))
}

func decodeBucketCursor(q *store.Aggregate, s string) (*store.Bucket, error) {
	b, err := httpapi.DecodeCursor(httpapi.CursorBucket, bucketScope(q), s)
	if err != nil {
		return nil, err
	}
	start, n := binary.Varint(b)
	if n <= 0 {
		return nil, httpapi.InvalidCursor(s)
	}
	return &store.Bucket{Start: start, Sensor: string(b[n:])}, nil
}

func decodeReadingCursor(q *store.Query, s string) (*store.Point, error) {
	b, err := httpapi.DecodeCursor(httpapi.CursorReading, readingScope(q), s)
	if err != nil {
		return nil, err
	}
	t, n := binary.Varint(b)
	if n <= 0 || len(b) < n+8 {
		return nil, httpapi.InvalidCursor(s)
	}
	value := math.Float64frombits(binary.LittleEndian.Uint64(b[n:]))
	return &store.Point{Time: t, Value: value, Sensor: string(b[n+8:])}, nil
}
