package httpingest

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"
)

func TestClocklessMessagesOfABodyAreOnePublish(t *testing.T) {
	expand := strings.NewReplacer(
		"A", `{"device_id":"d","timestamp": 5,"sensors":{"t":1},"quality":{"t":"bad"}}`,
		"B", `{"device_id":"d","timestamp":"1970-01-01T00:00:09Z","sensors":{"t":1}}`,
		"N", `{"device_id":"d","timestamp":1769181886,"sensors":{"t":1}}`,
		"H", `{"device_id":"d","timestamp":5,"backfill":true,"sensors":{"t":1}}`,
		"X", `{"device_id":"d","timestamp":5,"sensors":{"t":}}`,
		"W", `{"device_id":"d","timestamp":6,"sensors":{"t":1},"quality":{"t":"odd"}}`,
	).Replace
	for _, c := range []struct {
		body     string
		bytesMax int
		want     string
		warnings int
	}{
		{"[N,A,H,X,B]", 1000, "1:N 3:H 4:X 2:[A,B] ", 0},
		{"[A,W]", 1000, "1:[A,W] ", 1},
		{"[A,B", 1000, "1:[A,B] ", 0},
		{"[A,B,A]", 150, "1:[A,B] 3:[A] ", 1},
		{"[A,B]", 10, "1:A 2:B ", 0},
	} {
		j := clocklessJoiner{from: newSplitter(strings.NewReader(expand(c.body)), false, 1000, 4096), now: time.Now().UnixMicro(), tally: newTally(), bytesMax: c.bytesMax}
		got := ""
		message, number, err := j.next(nil)
		for ; err == nil; message, number, err = j.next(message[:0]) {
			got += fmt.Sprintf("%d:%s ", number, message)
		}
		if warnings := j.tally.counts.Warnings; got != expand(c.want) || len(warnings) != c.warnings || (err == io.EOF) != strings.HasSuffix(c.body, "]") {
			t.Errorf("%s: got %s, %v, warnings %v; want %s", c.body, got, err, warnings, c.want)
		}
	}
}

func BenchmarkMayHaveUptime(b *testing.B) {
	payload := []byte(`{"device_id":"pump-7","timestamp":"2026-01-23T15:24:46.123456Z","sensors":{"t":1}}`)
	for b.Loop() {
		mayHaveUptime(payload)
	}
}
