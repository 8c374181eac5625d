package console

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/features/dashboard"
)

// readAppearance reads the size, thresholds and right axis of a panel, as far as its type has them.
func (p *panel) readAppearance(query url.Values) error {
	p.Width = query.Get("width")
	p.Height = query.Get("height")
	if p.Plotted() && !p.Split && query.Has("right_axis") {
		p.RightAxis = slices.Compact(slices.Sorted(slices.Values(query["right_axis"])))
		p.RightUnit = strings.TrimSpace(query.Get("right_unit"))
	}
	for _, t := range dashboard.Thresholds(&p.Thresholds) {
		if !query.Has(t.Name) || p.Type == v1.PanelTimeline {
			continue
		}
		value, err := strconv.ParseFloat(strings.TrimSpace(query.Get(t.Name)), 64)
		if err != nil {
			return failure(http.StatusBadRequest, "invalid %s %.40q: use a number such as -2.5", t.Name, query.Get(t.Name))
		}
		*t.Value = &value
	}
	return nil
}

// addAppearance is the inverse of readAppearance.
func (p panel) addAppearance(query url.Values) {
	query.Set("width", p.Width)
	query.Set("height", p.Height)
	query["right_axis"] = p.RightAxis
	query.Set("right_unit", p.RightUnit)
	for _, t := range dashboard.Thresholds(&p.Thresholds) {
		if *t.Value != nil {
			query.Set(t.Name, strconv.FormatFloat(**t.Value, 'f', -1, 64))
		}
	}
}

// Styled reports whether the panel has a size, a threshold or a right axis.
func (p panel) Styled() bool { return dashboard.Styled(p.Panel) }

// WidthChoice describes the select element for the width.
func (p panel) WidthChoice() selection {
	return selection{Name: "width", Value: p.Width, Default: "automatic", Options: dashboard.Widths()}
}

// HeightChoice describes the select element for the height.
func (p panel) HeightChoice() selection {
	return selection{Name: "height", Value: p.Height, Default: "medium", Options: dashboard.Heights()}
}

// panelThreshold is the Threshold of static/chart.js.
type panelThreshold struct {
	Label    string  `json:"rule"`
	Value    float64 `json:"value"`
	Critical bool    `json:"critical,omitempty"`

	above bool
}

func (p panel) thresholds() (out []panelThreshold) {
	for _, t := range dashboard.Thresholds(&p.Thresholds) {
		if *t.Value != nil {
			out = append(out, panelThreshold{Label: words(t.Name), Value: **t.Value, Critical: t.Critical, above: t.Above})
		}
	}
	return out
}

// grade marks a value with the most severe threshold that it exceeds.
func (p panel) grade(value panelValue, number float64) panelValue {
	for _, t := range p.thresholds() {
		exceeded := t.above && number > t.Value || !t.above && number < t.Value
		switch {
		case exceeded && value.Tone != "bad":
			value.Tone = "warn"
			if t.Critical {
				value.Tone = "bad"
			}
			value.Exceeds = strings.Replace(t.Label, " ", ": ", 1) + " " + exact(v1.Float(t.Value))
		case given(v1.Float(number)):
			value.Tone = cmp.Or(value.Tone, "ok")
		}
	}
	return value
}

// assignAxis moves a line to the right axis if the panel lists its label or another of its names. The right axis has its own
// unit, or else the declared one.
func (p panel) assignAxis(l *line, declaredUnit string, names ...string) {
	listed := func(name string) bool { return slices.Contains(p.RightAxis, name) }
	l.Right = listed(l.Label) || slices.ContainsFunc(names, listed)
	l.Unit = cmp.Or(p.Unit, declaredUnit)
	if l.Right {
		l.Unit = cmp.Or(p.RightUnit, declaredUnit)
	}
}
