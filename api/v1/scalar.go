package v1

import (
	"time"

	"github.com/sluice-iot/sluice/api/v1/apitype"
)

// Time is microseconds since the Unix epoch. In JSON it is RFC 3339 in UTC with exactly six digits:
// "2026-01-23T15:24:46.123456Z". Its method Time converts it to a [time.Time].
type Time = apitype.Time

// Float is a float64 whose JSON is the shortest form that reads back to the same bits. NaN and infinities are null.
type Float = apitype.Float

// ParseTime reads RFC 3339, or a time since the epoch whose unit follows from its size.
func ParseTime(s string) (Time, error) { return apitype.ParseTime(s) }

// ParseTimeIn is like ParseTime, but also accepts a date, or a date and time without an offset,
// which it interprets in zone.
func ParseTimeIn(s string, zone *time.Location) (Time, error) { return apitype.ParseTimeIn(s, zone) }

// AppendFloat appends v as encoding/json writes it, or null if it is not finite.
func AppendFloat(b []byte, v float64, bits int) []byte { return apitype.AppendFloat(b, v, bits) }
