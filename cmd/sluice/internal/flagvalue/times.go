package flagvalue

import (
	"fmt"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/internal/lib/duration"
)

// ParseTime implements the grammar of all time flags: an absolute time as in the HTTP API, "now",
// or a duration before now, such as 2h or -7d. The sign is ignored.
func ParseTime(s string, now time.Time) (time.Time, error) { return ParseTimeIn(s, now, time.UTC) }

// ParseTimeIn does so for a zone, in which a date or a time without a zone is meant.
func ParseTimeIn(s string, now time.Time, zone *time.Location) (time.Time, error) {
	if s == "now" {
		return now, nil
	}
	if d, err := duration.Parse(s); err == nil {
		return now.Add(-d.Abs()), nil
	}
	t, err := v1.ParseTimeIn(s, zone)
	if err != nil {
		return time.Time{}, fmt.Errorf("invalid time %q: use RFC 3339 (2026-01-23T15:24:46Z), a date, Unix seconds or milliseconds, or a duration before now such as 2h or 7d", s)
	}
	return t.Time(), nil
}

// Time parses the value of the named flag in UTC. An empty value is the zero time.
func Time(name, s string, now time.Time) (time.Time, error) {
	return TimeIn(name, s, now, time.UTC)
}

// TimeIn is like Time but interprets values without an offset in zone.
func TimeIn(name, s string, now time.Time, zone *time.Location) (time.Time, error) {
	if s == "" {
		return time.Time{}, nil
	}
	t, err := ParseTimeIn(s, now, zone)
	if err != nil {
		return t, fmt.Errorf("%s: %w", name, err)
	}
	if strings.HasPrefix(s, "+") && t.Before(now) {
		fmt.Fprintf(output.Stderr, "warning: %s %s means %s ago: write a date and time for the future\n", name, s, s[1:])
	}
	return t, nil
}

// ParseFutureTime is ParseTimeIn for schedules and deadlines: an offset without a sign points into the future.
func ParseFutureTime(s string, now time.Time, zone *time.Location) (time.Time, error) {
	if d, err := duration.Parse(s); err == nil {
		return now.Add(d).UTC(), nil
	}
	t, err := ParseTimeIn(s, now, zone)
	if err != nil {
		return t, fmt.Errorf("invalid time %q: use 2027-01-31T03:00, RFC 3339, or 2h for two hours from now", s)
	}
	return t, nil
}
