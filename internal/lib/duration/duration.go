package duration

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

const day = 24 * time.Hour

// Parse parses a duration. A leading sign applies to all of it. The error quotes text and gives valid examples.
func Parse(text string) (time.Duration, error) {
	d, ok := parse(text)
	if !ok {
		return 0, fmt.Errorf("invalid duration %.80q: use a value such as 30s, 90m, 12h, 7d or 1d12h", text)
	}
	return d, nil
}

func parse(text string) (d time.Duration, ok bool) {
	days, rest, found := strings.Cut(text, "d")
	if !found {
		d, err := time.ParseDuration(text)
		return d, err == nil
	}
	n, err := strconv.ParseFloat(days, 64)
	nanos := math.Round(math.Abs(n) * float64(day))
	if err != nil || math.IsNaN(n) || nanos >= math.MaxInt64 {
		return 0, false
	}
	d = time.Duration(nanos)
	if rest != "" {
		more, err := time.ParseDuration(rest)
		if err != nil || more < 0 || more > math.MaxInt64-d {
			return 0, false
		}
		d += more
	}
	if math.Signbit(n) {
		d = -d
	}
	return d, true
}
