package flagvalue

import (
	"testing"
	"time"
)

func TestTimesOfFlags(t *testing.T) {
	now := time.Date(2026, 1, 23, 12, 0, 0, 0, time.UTC)
	for s, want := range map[string]string{
		"2h": "2026-01-23T10:00:00Z", "-90m": "2026-01-23T10:30:00Z", "7d": "2026-01-16T12:00:00Z", "2026-01-20": "2026-01-20T00:00:00Z", "2026-01-20T05:06": "2026-01-20T05:06:00Z",
		"2026-01-23T15:24:46.123456Z": "2026-01-23T15:24:46.123456Z", "2026-01-23T15:24:46+02:00": "2026-01-23T13:24:46Z", "1700000000000": "2023-11-14T22:13:20Z",
	} {
		got, err := ParseTime(s, now)
		if err != nil || got.UTC().Format(time.RFC3339Nano) != want {
			t.Errorf("%s: got %v, %v, want %s", s, got, err, want)
		}
	}
}

func TestOnlyUnsignedOffsetsDependOnTheFlag(t *testing.T) {
	now := time.Date(2026, 1, 23, 12, 0, 0, 0, time.UTC)
	for s, want := range map[string][2]float64{"2h": {-2, 2}, "-1.5d": {-36, -36}, "+1d": {-24, 24}, "now": {}, "2026-01-24": {12, 12}} {
		past, err1 := ParseTime(s, now)
		future, err2 := ParseFutureTime(s, now, time.UTC)
		if got := [2]float64{past.Sub(now).Hours(), future.Sub(now).Hours()}; err1 != nil || err2 != nil || got != want {
			t.Errorf("%s: got %v hours (%v, %v), want %v", s, got, err1, err2, want)
		}
	}
}
