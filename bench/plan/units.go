package plan

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/bench/report"
	"github.com/sluice-iot/sluice/internal/lib/duration"
)

// quantity is a number, whose digits may be in groups, and a unit. A comma is never a decimal one: 1,5M does not match.
var quantity = regexp.MustCompile(`^([-+]?(?:\d{1,3}(?:[, ]\d{3})+|\d+(?:_\d+)*|\B)(?:\.\d+)?(?:e[-+]?\d+)?) ?([a-z%]*)$`)

// parse reads a quantity with one of some units, in either case.
func parse(text []byte, units map[string]float64) (float64, bool) {
	m := quantity.FindStringSubmatch(strings.ToLower(strings.TrimSpace(string(text))))
	if m == nil {
		return 0, false
	}
	n, err := strconv.ParseFloat(strings.NewReplacer(",", "", "_", "", " ", "").Replace(m[1]), 64)
	unit, known := units[m[2]]
	return n * unit, err == nil && known && math.Abs(n*unit) < math.MaxInt64
}

// Count is a whole number.
type Count int64

// dottedThousands is 250.000: a quarter of a million to some, and 250 to others.
var dottedThousands = regexp.MustCompile(`\.\d{3}\s*$`)

// UnmarshalText reads 1000000, 1_000_000, 1,000,000, 1e6, 1M and 2.5k.
func (c *Count) UnmarshalText(text []byte) error {
	n, ok := parse(text, map[string]float64{"": 1, "k": 1e3, "m": 1e6, "million": 1e6, "b": 1e9, "g": 1e9, "billion": 1e9})
	if !ok || math.Abs(n-math.Round(n)) > 1e-4 || dottedThousands.Match(text) {
		return fmt.Errorf("invalid count %q: use 1000000, 1_000_000, 1M or 2.5k", text)
	}
	*c = Count(math.Round(n))
	return nil
}

func (c Count) String() string { return report.Count(int64(c)) }

// Span is a length of time in seconds.
type Span float64

// UnmarshalText reads what other flags take, and weeks, months and years.
func (s *Span) UnmarshalText(text []byte) error {
	n, ok := parse(text, map[string]float64{
		"sec": 1, "second": 1, "seconds": 1, "min": 60, "minute": 60, "minutes": 60, "hour": 3600, "hours": 3600, "d": day, "day": day, "days": day,
		"w": 7 * day, "week": 7 * day, "weeks": 7 * day, "mo": month, "month": month, "months": month, "y": 12 * month, "year": 12 * month, "years": 12 * month,
	})
	if !ok {
		d, err := duration.Parse(string(text)) // not in either case: 3M may be meant as months
		if err != nil {
			return fmt.Errorf("invalid duration %q: use 500ms, 10s, 15m, 12h, 90d, 6w, 18mo or 1y", text)
		}
		n = d.Seconds()
	}
	*s = Span(n)
	return nil
}

func (s Span) String() string {
	if math.Abs(float64(s)) >= day {
		return strconv.FormatFloat(math.Round(float64(s)/day*100)/100, 'f', -1, 64) + "d"
	}
	text := time.Duration(float64(s) * float64(time.Second)).String()
	return strings.Replace(strings.Replace(text, "m0s", "m", 1), "h0m", "h", 1)
}

// Share is a part of 1.
type Share float64

// UnmarshalText reads 5% and 0.05.
func (s *Share) UnmarshalText(text []byte) error {
	n, ok := parse(text, map[string]float64{"": 100, "%": 1})
	if !ok {
		return fmt.Errorf("invalid share %q: use 5%% or 0.05", text)
	}
	*s = Share(n / 100)
	return nil
}

func (s Share) String() string { return fmt.Sprintf("%.4g%%", 100*float64(s)) }

// Bytes is a size.
type Bytes float64

// UnmarshalText reads 64GiB, 64Gi and 64G as powers of two, and 2TB as a power of ten. A bare number is refused.
func (b *Bytes) UnmarshalText(text []byte) error {
	units := map[string]float64{}
	for i, u := range []string{"m", "g", "t", "p"} {
		binary := math.Pow(1024, float64(i+2))
		units[u], units[u+"i"], units[u+"ib"], units[u+"b"] = binary, binary, binary, math.Pow(1000, float64(i+2))
	}
	n, ok := parse(text, units)
	if !ok {
		return fmt.Errorf("invalid size %q: use 64GiB or 2TB", text)
	}
	*b = Bytes(n)
	return nil
}

func (b Bytes) String() string {
	n, units := float64(b), []string{"B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"}
	for ; math.Abs(n) >= 1024 && len(units) > 1; units = units[1:] {
		n /= 1024
	}
	if n == math.Round(n) {
		return report.Count(int64(n)) + " " + units[0]
	}
	return report.Number(n) + " " + units[0]
}
