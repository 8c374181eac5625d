package aggregate

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/telemetry"
)

var percentileName = regexp.MustCompile(`^p\d+(\.\d+)?$`)

// Func is an aggregate function.
type Func struct {
	Name string // as written in the query

	kind    kind
	percent float64
	state   state
}

// ParseFuncs reads a comma-separated list without duplicates.
func ParseFuncs(list string) ([]Func, error) {
	var out []Func
	for i, name := range strings.Split(list, ",") {
		f, err := parseFunc(name)
		switch {
		case err != nil:
			return nil, fmt.Errorf("invalid agg %q (item %d): %w", name, i+1, err)
		case slices.ContainsFunc(out, func(f Func) bool { return f.Name == name }):
			return nil, fmt.Errorf("duplicate agg %s: specify it once", name)
		case i == FuncsMax:
			return nil, fmt.Errorf("agg has more than %d items", FuncsMax)
		}
		out = append(out, f)
	}
	return out, nil
}

func parseFunc(name string) (f Func, err error) {
	f.Name = name
	prefix, argument, hasArgument := strings.Cut(name, ":")
	switch i := slices.IndexFunc(functions[:], func(d definition) bool { return d.name == name && !d.parameterized }); {
	case i >= 0:
		f.kind = kind(i)
	case percentileName.MatchString(name):
		f.kind = kindPercentile
		if f.percent, err = strconv.ParseFloat(name[1:], 64); err != nil || f.percent > 100 {
			return f, errors.New("a percentile is between p0 and p100")
		}
	case hasArgument && prefix == "duration":
		f.kind = kindDuration
		f.state, err = parseState(argument)
	case hasArgument && prefix == "share":
		f.kind = kindShare
		f.state, err = parseState(argument)
	default:
		err = fmt.Errorf("use %s, separated by commas", Usage())
	}
	return f, err
}

// MarshalText implements encoding.TextMarshaler.
func (f *Func) MarshalText() ([]byte, error) { return []byte(f.Name), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (f *Func) UnmarshalText(name []byte) (err error) {
	*f, err = parseFunc(string(name))
	return err
}

// holds reports whether the aggregate depends on how long readings are in force.
func (f *Func) holds() bool {
	return functions[f.kind].holds
}

// Parameterized reports whether the name contains a percentage or a state.
func (f *Func) Parameterized() bool { return functions[f.kind].parameterized }

// Order is the position of the aggregate in JSON. Parameterized ones come last.
func (f *Func) Order() int {
	if f.Parameterized() {
		return int(kinds + f.kind)
	}
	return int(f.kind)
}

// state selects the readings whose time is measured.
type state struct {
	operator string // empty for equality
	text     string
	number   float64 // NaN if only a text can match
}

func parseState(s string) (state, error) {
	for _, op := range []string{">=", "<=", ">", "<"} {
		if rest, ok := strings.CutPrefix(s, op); ok {
			n, err := strconv.ParseFloat(rest, 64)
			if err != nil || math.IsNaN(n) {
				return state{}, fmt.Errorf("%s must be followed by a number; write ==%s for a text", op, s)
			}
			return state{operator: op, number: n}, nil
		}
	}
	if s == "" {
		return state{}, errors.New("the state is missing: add on, off, a text, a number or a comparison such as >30")
	}
	s = strings.ReplaceAll(strings.TrimPrefix(s, "=="), "%2C", ",")
	st := state{text: s, number: math.NaN()}
	switch n, err := strconv.ParseFloat(s, 64); {
	case s == "on" || s == "true":
		st.number = 1
	case s == "off" || s == "false":
		st.number = 0
	case err == nil:
		st.number = n
	}
	return st, nil
}

// matches compares the text of key, or the value if key is nil.
func (s *state) matches(key *telemetry.Key, value float64) bool {
	if key != nil {
		return s.operator == "" && key.Text == s.text
	}
	switch s.operator {
	case ">":
		return value > s.number
	case ">=":
		return value >= s.number
	case "<":
		return value < s.number
	case "<=":
		return value <= s.number
	}
	return value == s.number
}
