package report

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// The frame of a line plot within its view box of 860 x 300, and the number of colours, as in page.html.
const (
	left, right, top, bottom = 70.0, 840.0, 28.0, 256.0
	colours                  = 8
)

type linesView struct {
	X, Y                  string
	XTicks, YTicks, Marks []tick
	Paths                 []path
}

type tick struct {
	At    float64
	Label string
	Late  bool // in the right half, where a label stands before its mark
}

type path struct {
	Name, D string
	Colour  int
}

// axis maps values from lo to hi to positions.
type axis struct {
	lo, hi, from, to float64
	log              bool
	ticks            []float64
}

func (a axis) shows(v float64) bool { return finite(v) && (!a.log || v > 0) }

func (a axis) at(v float64) float64 {
	share := (v - a.lo) / (a.hi - a.lo)
	if a.log {
		share = math.Log(v/a.lo) / math.Log(a.hi/a.lo)
	}
	return math.Round(10*(a.from+share*(a.to-a.from))) / 10
}

// fit chooses round ends and ticks around the values; a linear axis includes zero.
func (a axis) fit(values []float64) axis {
	values = slices.DeleteFunc(values, func(v float64) bool { return !a.shows(v) })
	if len(values) == 0 {
		values = []float64{1}
	}
	lo, hi := slices.Min(values), slices.Max(values)
	if a.log {
		first := math.Floor(math.Log10(lo))
		for e := first; e <= max(math.Ceil(math.Log10(hi)), first+1); e++ {
			a.ticks = append(a.ticks, math.Pow(10, e))
		}
	} else {
		if lo, hi = min(lo, 0), max(hi, 0); lo == hi {
			hi = 1
		}
		step := roundUp((hi - lo) / 6)
		for i := math.Floor(lo / step); i <= math.Ceil(hi/step); i++ {
			a.ticks = append(a.ticks, i*step)
		}
	}
	a.lo, a.hi = a.ticks[0], a.ticks[len(a.ticks)-1]
	return a
}

// roundUp returns the least 1, 2 or 5 times a power of ten that is not below v.
func roundUp(v float64) float64 {
	power := math.Pow(10, math.Floor(math.Log10(v)))
	for _, m := range []float64{1, 2, 5} {
		if m*power >= v {
			return m * power
		}
	}
	return 10 * power
}

func (a axis) labels() (out []tick) {
	for _, v := range a.ticks {
		digits := strconv.FormatFloat(v, 'f', -1, 32) // 32 bits: 3 * 0.1 reads 0.3
		if math.Abs(v) >= 1e7 {
			digits = strconv.FormatFloat(v, 'f', 0, 64)
		}
		out = append(out, tick{At: a.at(v), Label: thousands(digits)})
	}
	return out
}

// x is where value i is; NaN if X is too short.
func (s Series) x(i int) float64 {
	switch {
	case s.X == nil:
		return float64(i + 1)
	case i < len(s.X):
		return s.X[i]
	}
	return math.NaN()
}

func (l *Lines) view() blockView {
	var xs, ys []float64
	for _, s := range l.Series {
		for i, y := range s.Y {
			xs, ys = append(xs, s.x(i)), append(ys, y)
		}
	}
	for _, m := range l.Marks {
		xs = append(xs, m.X)
	}
	x, y := axis{from: left, to: right}.fit(xs), axis{from: bottom, to: top, log: l.Log}.fit(ys)
	v := &linesView{X: l.X, Y: l.Y, XTicks: x.labels(), YTicks: y.labels()}
	if l.Log {
		v.Y += " (logarithmic)"
	}
	for _, m := range l.Marks {
		if x.shows(m.X) {
			v.Marks = append(v.Marks, tick{At: x.at(m.X), Label: m.Label, Late: x.at(m.X) > (left+right)/2})
		}
	}
	for n, s := range l.Series {
		v.Paths = append(v.Paths, path{Name: s.Name, D: s.path(x, y), Colour: n % colours})
	}
	return blockView{Title: l.Title, Note: l.Note, Lines: v}
}

// path is SVG path data. A piece begins with a line of no length, so that a value between two gaps shows as a dot.
func (s Series) path(x, y axis) string {
	var d strings.Builder
	joined := false
	for i, v := range s.Y {
		switch {
		case !x.shows(s.x(i)) || !y.shows(v):
			joined = false
		case joined:
			fmt.Fprintf(&d, "L%g %g", x.at(s.x(i)), y.at(v))
		default:
			fmt.Fprintf(&d, "M%g %gh0", x.at(s.x(i)), y.at(v))
			joined = true
		}
	}
	return d.String()
}

type barGroup struct {
	Name string
	Bars []barView
}

type barView struct {
	Name, Label string
	Percent     float64
	Colour      int
}

func (b *Bars) view() blockView {
	longest := func(group string) (most float64) {
		for _, bar := range b.Bars {
			if finite(bar.Value) && (!b.PerGroup || bar.Group == group) {
				most = max(most, bar.Value)
			}
		}
		return most
	}
	var groups []barGroup
	var names []string
	for _, bar := range b.Bars {
		if len(groups) == 0 || groups[len(groups)-1].Name != bar.Group {
			groups = append(groups, barGroup{Name: bar.Group})
		}
		v := barView{Name: bar.Name, Label: strings.TrimSpace(Number(bar.Value) + " " + b.Unit)}
		if finite(bar.Value) && bar.Value > 0 {
			v.Percent = math.Round(1000*bar.Value/longest(bar.Group)) / 10
		}
		if bar.Group != "" { // colours that only repeat the labels would say nothing
			if !slices.Contains(names, bar.Name) {
				names = append(names, bar.Name)
			}
			v.Colour = slices.Index(names, bar.Name) % colours
		}
		g := &groups[len(groups)-1]
		g.Bars = append(g.Bars, v)
	}
	note := b.Note
	if b.PerGroup && len(groups) > 1 {
		note = strings.TrimSpace(note + " Each group has its own scale.")
	}
	return blockView{Title: b.Title, Note: note, Bars: groups}
}
