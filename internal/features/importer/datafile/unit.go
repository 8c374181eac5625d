package datafile

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Dashboards and portals write each number with the unit that suits it: 950 W, then 1.2 kW. The values of a
// sensor are brought to one of them.

// plainUnits as the unit of a column says that its numbers are stored in units without prefix, W and not kW,
// because it has the values of many sensors.
const plainUnits = "without prefix"

// scale is the factor 10^ten * 2^two.
type scale struct{ ten, two int }

// prefixes of units; those of fine stand only before some units, so that dB is no tenth of a byte.
var prefixes = map[rune]int{'p': -12, 'n': -9, 'u': -6, 'µ': -6, 'μ': -6, 'm': -3, 'c': -2, 'd': -1, 'h': 2, 'k': 3, 'K': 3, 'M': 6, 'G': 9, 'T': 12}

const finePrefixes = "cdh"

var (
	prefixed = []string{"W", "Wh", "VA", "VAh", "var", "varh", "V", "A", "Ah", "Hz", "Pa", "bar", "g", "m", "l", "J", "B", "bit", "s", "Ω", "lm", "lx", "mol", "N", "eV", "cal"}
	fine     = []string{"m", "l", "g", "Pa"}
	// spellings of the same units.
	spellings = map[string]string{"w": "W", "wh": "Wh", "WH": "Wh", "L": "l", "Ohm": "Ω", "ohm": "Ω", "VAr": "var", "VAR": "var", "VArh": "varh", "VARh": "varh"}
)

// baseOf takes the prefix off a unit; a unit that takes none is its own base.
func baseOf(unit string) (base string, by scale) {
	unit, per, rate := strings.Cut(unit, "/")
	if rate {
		per = "/" + per
	}
	known := func(u string) (string, bool) {
		if s := spellings[u]; s != "" {
			u = s
		}
		return u, slices.Contains(prefixed, u)
	}
	if b, ok := known(unit); ok {
		return b + per, scale{}
	}
	if len(unit) == 3 && unit[1:] == "iB" {
		if n := strings.IndexByte("KMGT", unit[0]); n >= 0 {
			return "B" + per, scale{two: 10 * (n + 1)}
		}
	}
	prefix, n := utf8.DecodeRuneInString(unit)
	ten, ok := prefixes[prefix]
	b, takes := known(unit[n:])
	if !ok || !takes || strings.ContainsRune(finePrefixes, prefix) && !slices.Contains(fine, b) {
		return unit + per, scale{}
	}
	return b + per, scale{ten: ten}
}

// convert brings a number of JSON from one unit to another; not ok if they measure different things.
func convert(text []byte, from, to string) (out []byte, ok bool) {
	base, by := baseOf(from)
	if to != plainUnits {
		other, less := baseOf(to)
		if base != other {
			return nil, false
		}
		by.ten, by.two = by.ten-less.ten, by.two-less.two
	}
	if by == (scale{}) {
		return text, true
	}
	digits, exponent, _ := strings.Cut(strings.ToLower(string(text)), "e")
	e, _ := strconv.Atoi(exponent) // none is 0
	x, err := strconv.ParseFloat(digits+"e"+strconv.Itoa(e+by.ten), 64)
	if x = math.Ldexp(x, by.two); err != nil || math.IsInf(x, 0) {
		return nil, false
	}
	return strconv.AppendFloat(nil, x, 'g', -1, 64), true
}

// unitsMax is how many units of a column are told apart.
const unitsMax = 16

func (c *column) addUnit(unit string) {
	if !slices.Contains(c.units, unit) && len(c.units) < unitsMax {
		c.units = append(c.units, unit)
	}
}

// unit is that in which a column is stored: the first.
func (c *column) unit() string {
	if len(c.units) == 0 {
		return ""
	}
	return c.units[0]
}

// mixed reports that some units of a column cannot be converted to the others.
func (c *column) mixed() bool {
	return slices.ContainsFunc(c.units, func(u string) bool { _, ok := convert([]byte("1"), u, c.units[0]); return !ok })
}

// prefixesDiffer reports that a column has W and kW.
func (c *column) prefixesDiffer() bool {
	for i, u := range c.units {
		base, by := baseOf(u)
		for _, v := range c.units[:i] {
			if b, other := baseOf(v); b == base && other != by {
				return true
			}
		}
	}
	return false
}
