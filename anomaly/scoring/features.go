package scoring

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/sluice-iot/sluice/telemetry"
)

// Limits of features. They bound the memory per device and the work per row.
const (
	FeaturesMax = 1024
	WindowMax   = 10_000  // readings of one function
	readingsMax = 200_000 // of all functions together
)

// functions take the first n and the latest n readings of a sensor, oldest first.
var functions = map[string]func(first, latest []float64) float64{
	"mean":   func(_, x []float64) float64 { return mean(x) },
	"std":    func(_, x []float64) float64 { return std(x) },
	"min":    func(_, x []float64) float64 { return slices.Min(x) },
	"max":    func(_, x []float64) float64 { return slices.Max(x) },
	"slope":  func(_, x []float64) float64 { return slope(x) },
	"delta":  func(_, x []float64) float64 { return x[len(x)-1] - x[0] },
	"oldest": func(_, x []float64) float64 { return x[0] },
	"change": func(first, x []float64) float64 { return mean(x) - mean(first) },
}

func mean(x []float64) (sum float64) {
	for _, v := range x {
		sum += v
	}
	return sum / float64(len(x))
}

// The conversions in std and slope prevent fused multiply-add, so that all CPUs compute the same bits.

func std(x []float64) float64 {
	m, sum := mean(x), 0.0
	for _, v := range x {
		sum += float64((v - m) * (v - m))
	}
	return math.Sqrt(sum / float64(len(x)))
}

// slope is that of the least-squares line, per reading.
func slope(x []float64) float64 {
	n := float64(len(x))
	m, sum := mean(x), 0.0
	for i, v := range x {
		sum += float64(float64(2*i+1-len(x)) * (v - m))
	}
	return sum * 6 / (n * (float64(n*n) - 1))
}

type feature struct {
	sensor   int
	function func(first, latest []float64) float64 // nil for the latest value
	readings int
}

// need is the history of a sensor that the features use.
type need struct{ first, latest int }

// Features is a parsed list of features.
type Features struct {
	Names   []string
	Sensors []string // distinct, in order of appearance

	list   []feature
	index  map[string]int // of Sensors
	needs  []need
	window int  // rows that a model reads at once
	nan    bool // a sensor that is absent from a row is NaN, instead of keeping its value
}

var windowed = regexp.MustCompile(`^(.+):([a-z]+):(\d+)$`)

// ParseFeatures parses names of the form SENSOR or SENSOR:FUNCTION:READINGS. missing is MissingHold, MissingNaN or empty.
func ParseFeatures(names []string, missing string) (*Features, error) {
	if missing != "" && missing != MissingHold && missing != MissingNaN {
		return nil, fmt.Errorf("invalid treatment of missing values %.40q: use %s or %s", missing, MissingHold, MissingNaN)
	}
	if len(names) == 0 || len(names) > FeaturesMax {
		return nil, fmt.Errorf("%d features are given: a model has 1 to %d", len(names), FeaturesMax)
	}
	f, readings := newFeatures(names), 0
	f.nan = missing == MissingNaN
	for _, name := range names {
		if err := f.parse(name); err != nil {
			return nil, fmt.Errorf("feature %.160q: %w", name, err)
		}
		readings += f.list[len(f.list)-1].readings
	}
	if readings > readingsMax {
		return nil, fmt.Errorf("the windows of all features have %d readings, at most %d are allowed", readings, readingsMax)
	}
	return f, nil
}

// LatestValues returns the features that are the latest values of some sensors, whatever their names look like.
func LatestValues(sensors []string) *Features {
	f := newFeatures(sensors)
	for _, sensor := range sensors {
		f.add(sensor, feature{readings: 1}, 0)
	}
	return f
}

func newFeatures(names []string) *Features {
	return &Features{Names: slices.Clone(names), index: map[string]int{}, window: 1}
}

func (f *Features) parse(name string) error {
	sensor, x, first := name, feature{readings: 1}, 0
	if m := windowed.FindStringSubmatch(name); m != nil {
		if sensor, x.function = m[1], functions[m[2]]; x.function == nil {
			return fmt.Errorf("unknown function %q: use %s", m[2], strings.Join(slices.Sorted(maps.Keys(functions)), ", "))
		}
		var err error
		if x.readings, err = strconv.Atoi(m[3]); err != nil || x.readings < 2 || x.readings > WindowMax {
			return fmt.Errorf("a window has 2 to %d readings", WindowMax)
		}
		if m[2] == "change" {
			first = x.readings
		}
	}
	if sensor == "" || len(sensor) > telemetry.NameBytesMax || !utf8.ValidString(sensor) || strings.ContainsFunc(sensor, unicode.IsControl) {
		return errors.New("invalid sensor name: use SENSOR or SENSOR:FUNCTION:READINGS, such as temperature:mean:30")
	}
	f.add(sensor, x, first)
	return nil
}

func (f *Features) add(sensor string, x feature, first int) {
	i, known := f.index[sensor]
	if !known {
		i, f.index[sensor] = len(f.Sensors), len(f.Sensors)
		f.Sensors, f.needs = append(f.Sensors, sensor), append(f.needs, need{})
	}
	x.sensor = i
	f.list = append(f.list, x)
	f.needs[i] = need{first: max(f.needs[i].first, first), latest: max(f.needs[i].latest, x.readings)}
}

// Uses reports whether a sensor is an input.
func (f *Features) Uses(sensor string) bool {
	_, ok := f.index[sensor]
	return ok
}

// Holds reports whether a sensor that is absent from a row keeps its latest value.
func (f *Features) Holds() bool { return !f.nan }

// StreamBytes estimates the memory of a Stream.
func (f *Features) StreamBytes() int {
	bytes := 512 + 8*f.window*(len(f.list)+8)
	for _, n := range f.needs {
		bytes += 96 + 16*(n.first+n.latest) // slices grow to twice their length
	}
	return bytes
}

// SplitList splits a comma-separated list, and trims its items.
func SplitList(text string) (items []string) {
	if strings.TrimSpace(text) == "" {
		return nil
	}
	for item := range strings.SplitSeq(text, ",") {
		items = append(items, strings.TrimSpace(item))
	}
	return items
}
