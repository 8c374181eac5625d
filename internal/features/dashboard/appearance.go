package dashboard

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

const rightAxisMax = 10

// Widths lists the widths of a panel, apart from the default.
func Widths() []string { return []string{"quarter", "third", "half", "full"} }

// Heights lists the heights of a panel, apart from the default.
func Heights() []string { return []string{"small", "large"} }

// Threshold is one field of v1.PanelThresholds.
type Threshold struct {
	Name     string // in JSON and URLs
	Critical bool
	Above    bool
	Value    **float64
}

// Thresholds returns all fields, including the unset ones, in the order that their values must have.
func Thresholds(t *v1.PanelThresholds) []Threshold {
	return []Threshold{
		{Name: "critical_below", Critical: true, Value: &t.CriticalBelow},
		{Name: "warning_below", Value: &t.WarningBelow},
		{Name: "warning_above", Above: true, Value: &t.WarningAbove},
		{Name: "critical_above", Critical: true, Above: true, Value: &t.CriticalAbove},
	}
}

// Styled reports whether a panel has a size, a threshold or a right axis.
func Styled(p v1.Panel) bool {
	return p.Width != "" || p.Height != "" || p.Thresholds != v1.PanelThresholds{} || len(p.RightAxis) > 0
}

func checkAppearance(p *v1.Panel) error {
	switch {
	case p.Width != "" && !slices.Contains(Widths(), p.Width):
		return fmt.Errorf("unknown width %.40q: use one of %s", p.Width, strings.Join(Widths(), ", "))
	case p.Height != "" && !slices.Contains(Heights(), p.Height):
		return fmt.Errorf("unknown height %.40q: use small or large, or omit it", p.Height)
	case p.Type == v1.PanelTimeline && p.Thresholds != v1.PanelThresholds{}:
		return errors.New("a timeline panel cannot have thresholds")
	}
	return errors.Join(checkThresholds(&p.Thresholds), checkRightAxis(p))
}

func checkThresholds(all *v1.PanelThresholds) error {
	lower, lowerName := math.Inf(-1), ""
	for _, t := range Thresholds(all) {
		if *t.Value == nil {
			continue
		}
		value := **t.Value
		if math.IsNaN(value) || math.IsInf(value, 0) {
			return fmt.Errorf("invalid %s %v: use a finite number", t.Name, value)
		}
		if value < lower {
			return fmt.Errorf("the threshold %s (%v) is less than %s (%v)", t.Name, value, lowerName, lower)
		}
		lower, lowerName = value, t.Name
	}
	return nil
}

func checkRightAxis(p *v1.Panel) error {
	switch {
	case len(p.RightAxis) == 0 && p.RightUnit != "":
		return errors.New("right_unit requires a series on the right axis")
	case len(p.RightAxis) == 0:
		return nil
	case !Plotted(p.Type) || p.Split:
		return errors.New("only lines and bars without split can have a right axis")
	case len(p.RightAxis) > rightAxisMax || slices.Contains(p.RightAxis, ""):
		return fmt.Errorf("invalid right_axis: use up to %d names of sensors or series", rightAxisMax)
	case len(p.RightUnit) > unitBytesMax:
		return fmt.Errorf("the unit %.60q is longer than %d bytes", p.RightUnit, unitBytesMax)
	}
	return nil
}
