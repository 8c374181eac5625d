package dashboard

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/prometheus/promql/parser"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/shard/query/aggregate"
	"github.com/sluice-iot/sluice/shard/query/promql/engine"
	"github.com/sluice-iot/sluice/telemetry"
)

// Defaults of a panel.
const (
	DefaultPeriod = "1h"
	DefaultAgg    = "avg"
)

const (
	sensorsMax   = 10
	unitBytesMax = 32
	periodMax    = 3660 * 24 * time.Hour
)

// Aggs lists common aggregates. A panel accepts all of the API.
func Aggs() []string {
	return append(aggregate.Names(), "p50", "p95")
}

// CheckQuery validates everything but the title of a panel.
func CheckQuery(p *v1.Panel) error {
	if _, _, err := Range(p, time.Now()); err != nil {
		return err
	}
	if err := cmp.Or(checkType(p), checkAppearance(p)); err != nil {
		return err
	}
	if p.PromQL == "" {
		return cmp.Or(checkSelection(p), checkBuckets(p))
	}
	if len(p.Sensors)+len(p.Devices) > 0 || p.Where != "" || Aggregates(p) || p.Split {
		return errors.New("promql cannot be combined with sensors, devices, where, agg or split, or with options of buckets such as step")
	}
	expr, err := engine.ParseExpr(p.PromQL)
	if err != nil {
		return fmt.Errorf("invalid PromQL: %w", err)
	}
	if t := expr.Type(); t != parser.ValueTypeVector && t != parser.ValueTypeScalar {
		return fmt.Errorf("an expression of type %s cannot be plotted: use an instant vector or a scalar", parser.DocumentedType(t))
	}
	return nil
}

// Instant reports whether a type of panel shows current values rather than a period.
func Instant(t v1.PanelType) bool { return t == v1.PanelValue || t == v1.PanelTable }

// Plotted reports whether the browser draws a type of panel.
func Plotted(t v1.PanelType) bool { return t == v1.PanelLines || t == v1.PanelBars }

func checkType(p *v1.Panel) error {
	switch {
	case !Plotted(p.Type) && !Instant(p.Type) && p.Type != v1.PanelTimeline:
		return fmt.Errorf("unknown type %.40q: use bars, value, table or timeline, or omit it for a line plot", p.Type)
	case p.Type == v1.PanelTimeline && (Aggregates(p) || p.Unit != ""):
		return errors.New("a timeline panel cannot have agg, a unit or options of buckets such as step")
	case p.Split && !Plotted(p.Type):
		return fmt.Errorf("a %s panel cannot have split", p.Type)
	case len(p.Unit) > unitBytesMax:
		return fmt.Errorf("the unit %.60q is longer than %d bytes", p.Unit, unitBytesMax)
	}
	return nil
}

func checkSelection(p *v1.Panel) error {
	switch {
	case len(p.Sensors) == 0 || slices.Contains(p.Sensors, ""):
		return errors.New("specify sensors or a PromQL expression")
	case len(p.Sensors) > sensorsMax:
		return fmt.Errorf("%d sensors are selected, the limit is %d", len(p.Sensors), sensorsMax)
	case len(p.Devices) > v1.DevicesMax:
		return fmt.Errorf("%d devices are listed, the limit is %d: use a filter expression", len(p.Devices), v1.DevicesMax)
	case len(p.Devices) > 0 && p.Where != "":
		return errors.New("specify device ids or a filter expression, not both")
	}
	for _, id := range p.Devices {
		if !telemetry.ValidDeviceID(id) {
			return fmt.Errorf("invalid device id %.140q: use 1 to 128 characters from A-Z a-z 0-9 . _ : @ = ~ -", id)
		}
	}
	if p.Where == "" {
		return nil
	}
	_, err := filter.Parse(p.Where, time.Now())
	return err
}

// Range returns the time range of a panel.
func Range(p *v1.Panel, now time.Time) (from, to time.Time, err error) {
	if p.From == nil && p.To == nil {
		length, err := duration.Parse(cmp.Or(p.Period, DefaultPeriod))
		if err != nil || length < time.Second || length > periodMax {
			return from, to, fmt.Errorf("invalid period %.40q: use a duration from 1s to 3660d, such as 6h or 7d", p.Period)
		}
		return now.Add(-length), now, nil
	}
	if p.From == nil {
		return from, to, errors.New("the time range has an end but no start: specify from")
	}
	if from, to = p.From.Time(), now; p.To != nil {
		to = p.To.Time()
	}
	switch {
	case p.Period != "":
		err = errors.New("specify period or from, not both")
	case !from.Before(to):
		err = fmt.Errorf("the time range is empty: its start %s is not before its end %s", from.UTC().Format(time.RFC3339), to.UTC().Format(time.RFC3339))
	case to.Sub(from) > periodMax:
		err = errors.New("the time range exceeds 3660 days")
	}
	return from, to, err
}
