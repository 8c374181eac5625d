package server

import (
	"slices"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"
)

// Limits of grouping and ranking.
const (
	groupFieldsMax = 8
	rankMax        = 10_000
)

// bySensor is always implied in the by parameter. Alone, it combines all devices.
const bySensor = "sensor"

func groupParams() []*huma.Param {
	count := &huma.Schema{Type: huma.TypeInteger, Minimum: new(1.0), Maximum: new(float64(rankMax))}
	return []*huma.Param{
		queryParam("by", "combine the devices that agree in these comma-separated fields: attribute names, tags of series, or group; sensor alone combines all devices; requires step", stringSchema()),
		queryParam("attributes_at", "whether by uses the current attributes or those at the time of each reading; the default is like reading, "+
			"but takes the nearest known value instead of (unknown)",
			&huma.Schema{Type: huma.TypeString, Enum: []any{"now", "reading"}}),
		queryParam("top", "per bucket and sensor, return only this many devices or groups: those with the highest first aggregate; requires step", count),
		queryParam("bottom", "like top, for the lowest values", count),
		queryParam("partial", "let by, top and bottom omit the devices and periods that cannot be computed, and name them in warnings", &huma.Schema{Type: huma.TypeBoolean}),
	}
}

// grouping reads by, top and bottom.
func (p *params) grouping(q *bucketsQuery) {
	if q.Grouped = p.query.Has("by"); q.Grouped {
		for i, field := range strings.Split(p.query.Get("by"), ",") {
			switch {
			case strings.TrimPrefix(field, "attributes.") == "" || slices.Contains(q.By, field):
				p.problem("item %d of by is empty or repeated: list attribute names, group or sensor", i+1)
			case field != bySensor:
				q.By = append(q.By, field)
			}
		}
		if len(q.By) > groupFieldsMax {
			p.problem("by has %d fields: the maximum is %d", len(q.By), groupFieldsMax)
		}
	}
	p.attributesAt(q)
	if partial := p.boolean("partial"); partial != nil {
		q.Partial = *partial
	}
	for _, name := range []string{"top", "bottom"} {
		if !p.query.Has(name) {
			continue
		}
		n, err := strconv.Atoi(p.query.Get(name))
		if err != nil || n < 1 || n > rankMax {
			p.problem("invalid %s %q: use a number from 1 to %d", name, p.query.Get(name), rankMax)
		} else if q.Rank > 0 {
			p.problem("top and bottom are mutually exclusive")
		}
		q.Rank, q.Lowest = n, name == "bottom"
	}
}

// attributesAt reads attributes_at.
func (p *params) attributesAt(q *bucketsQuery) {
	switch at := p.query.Get("attributes_at"); {
	case at == "":
		q.Nearest = len(q.By) > 0
	case at == "now":
	case at != "reading":
		p.problem("invalid attributes_at %q: use now or reading", at)
	case len(q.By) == 0:
		p.problem("attributes_at applies only to by: add by=site, for example")
	default:
		q.Historical = true
	}
}
