package duration

import (
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestParse(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"0": 0, "90s": 90 * time.Second, "-1h30m": -90 * time.Minute, "7d": 7 * day, "+7d": 7 * day, "1.5d": 36 * time.Hour,
		"0.7d": 1008 * time.Minute, "1d12h": 36 * time.Hour, "-1d12h": -36 * time.Hour, "-0d1h": -time.Hour,
	} {
		if got, err := Parse(text); err != nil || got != want {
			t.Errorf("Parse(%q) = %v, %v; want %v", text, got, err, want)
		}
	}
}

func TestParseQuotesInvalidInput(t *testing.T) {
	for _, text := range []string{"", "5", "d", "1w", "1day", "1h1d", "1d1d", "1d-1h", "NaNd", "Infd", "106752d", "106751d24h", "2 d"} {
		if got, err := Parse(text); err == nil || !strings.HasPrefix(err.Error(), "invalid duration "+strconv.Quote(text)) {
			t.Errorf("Parse(%q) = %v, %v; want an error", text, got, err)
		}
	}
}

// Replicas of different releases evaluate the same filter, and older ones multiply whole days as integers.
func TestWholeDaysAreExact(t *testing.T) {
	for n := range 106752 {
		if got, err := Parse(strconv.Itoa(n) + "d"); err != nil || got != time.Duration(n)*day {
			t.Fatalf("%dd = %v, %v", n, got, err)
		}
	}
}
