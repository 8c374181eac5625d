package influx

import (
	"fmt"
	"math"
	"time"
)

// Precision is the unit of the times of points.
type Precision time.Duration

// Nanosecond is the unit where none is named.
const Nanosecond = Precision(time.Nanosecond)

// Auto infers the unit of each time from its magnitude, as InfluxDB 3 does by default.
const Auto = Precision(-1)

var precisions = map[string]time.Duration{
	"": time.Nanosecond, "ns": time.Nanosecond, "n": time.Nanosecond,
	"us": time.Microsecond, "u": time.Microsecond, "µ": time.Microsecond, "µs": time.Microsecond,
	"ms": time.Millisecond, "s": time.Second, "m": time.Minute, "h": time.Hour,
	"nanosecond": time.Nanosecond, "microsecond": time.Microsecond, "millisecond": time.Millisecond, "second": time.Second, "auto": time.Duration(Auto),
}

// ParsePrecision reads a unit as clients of all versions of InfluxDB spell it.
func ParsePrecision(s string) (Precision, error) {
	p, ok := precisions[s]
	if !ok {
		return 0, fmt.Errorf("unknown precision %q: use ns, us, ms, s, m or h", s)
	}
	return Precision(p), nil
}

// The years in which a time is likely to be meant, in microseconds.
const (
	year2000 = 946684800 * 1_000_000
	year2100 = 4102444800 * 1_000_000
	year2263 = 9246182400 * 1_000_000 // no time can be stored from here on
)

// micros turns the time of a point into microseconds since the epoch.
func (p Precision) micros(t int64) (int64, error) {
	if p == Auto {
		p = Precision(time.Second)
		for limit := int64(5e9); p > Nanosecond && t >= limit; limit *= 1000 {
			p /= 1000
		}
	}
	us, ok := in(time.Duration(p), t)
	if !ok || us < 0 || us >= year2263 {
		return 0, fmt.Errorf("time %d in units of %v is not between 1970 and 2262: check precision", t, time.Duration(p))
	}
	if us < year2000 {
		for _, unit := range []time.Duration{time.Microsecond, time.Millisecond, time.Second} {
			if meant, ok := in(unit, t); ok && unit > time.Duration(p) && meant >= year2000 && meant < year2100 {
				name := map[time.Duration]string{time.Microsecond: "us", time.Millisecond: "ms", time.Second: "s"}[unit]
				return 0, fmt.Errorf("time %d in units of %v is in 1970: add precision=%s", t, time.Duration(p), name)
			}
		}
	}
	return us, nil
}

// in gives t units in microseconds; false when that is out of range.
func in(unit time.Duration, t int64) (us int64, ok bool) {
	if unit < time.Microsecond {
		return t / 1000, t >= 0
	}
	factor := int64(unit / time.Microsecond)
	return t * factor, t >= 0 && t <= math.MaxInt64/factor
}
