package sensor

import (
	"strings"
	"testing"
	"time"
)

// A shard must reach the result of the node that saved the declaration, even if its own machine lacks the zone.
func TestShardsTakeTheTimeZoneFromTheDocument(t *testing.T) {
	start := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, name := range []string{"Europe/Berlin", "America/Santiago", "Australia/Lord_Howe", "Asia/Kolkata"} {
		for _, resetAt := range []string{"00:00", "02:30", "23:30"} {
			saved := Declaration{Sensor: "today", Type: ResettingCounter, ResetAt: resetAt, TimeZone: name}
			text, err := Encode(saved, start)
			if err != nil || len(text) > BytesMax/2 {
				t.Fatalf("%s: %d bytes, %v", name, len(text), err)
			}
			compiled := compile(map[string]string{"s": strings.Replace(text, name, "Unknown/Zone", 1)})
			if len(compiled) != 1 {
				t.Fatalf("%s: the shard ignores the declaration", name)
			}
			for at := start; at.Year() < 2028; at = at.Add(150 * time.Minute) {
				last, next := compiled[0].ResetsAround(at.UnixMicro())
				wantLast, wantNext := saved.ResetsAround(at.UnixMicro())
				if last != wantLast || next != wantNext {
					t.Fatalf("%s in %s, around %v: got %d and %d, want %d and %d", resetAt, name, at, last, next, wantLast, wantNext)
				}
			}
		}
	}
}
