package query

import (
	"slices"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/sluice-iot/sluice/internal/httpapi"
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
		httpapi.QueryParam("by", "combine the devices that agree in these comma-separated fields: attribute names, tags of series, or group; sensor alone combines all devices; requires step", httpapi.StringSchema()),
		httpapi.QueryParam("attributes_at", "whether by uses the current attributes or those at the time of each reading; the default is like reading, "+
			"but takes the nearest known value instead of (unknown)",
			&huma.Schema{Type: huma.TypeString, Enum: []any{"now", "reading"}}),
		httpapi.QueryParam("top", "per bucket and sensor, return only this many devices or groups: those with the highest first aggregate; requires step", count),
		httpapi.QueryParam("bottom", "like top, for the lowest values", count),
		httpapi.QueryParam("partial", "let by, top and bottom omit the devices and periods that cannot be computed, and name them in warnings", &huma.Schema{Type: huma.TypeBoolean}),
	}
}

// parseGrouping reads by, top and bottom.
func parseGrouping(p *httpapi.Params, q *bucketsQuery) {
	if q.Grouped = p.Query.Has("by"); q.Grouped {
		for i, field := range strings.Split(p.Query.Get("by"), ",") {
			switch {
			case strings.TrimPrefix(field, "attributes.") == "" || slices.Contains(q.By, field):
				p.Problemf("item %d of by is empty or repeated: list attribute names, group or sensor", i+1)
			case field != bySensor:
				q.By = append(q.By, field)
			}
		}
		if len(q.By) > groupFieldsMax {
			p.Problemf("by has %d fields: the maximum is %d", len(q.By), groupFieldsMax)
		}
	}
	parseAttributesAt(p, q)
	if partial := p.Boolean("partial"); partial != nil {
		q.Partial = *partial
	}
	for _, name := range []string{"top", "bottom"} {
		if !p.Query.Has(name) {
			continue
		}
		n, err := strconv.Atoi(p.Query.Get(name))
		if err != nil || n < 1 || n > rankMax {
			p.Problemf("invalid %s %q: use a number from 1 to %d", name, p.Query.Get(name), rankMax)
		} else if q.Rank > 0 {
			p.Problemf("top and bottom are mutually exclusive")
		}
		q.Rank, q.Lowest = n, name == "bottom"
	}
}

// parseAttributesAt reads attributes_at.
func parseAttributesAt(p *httpapi.Params, q *bucketsQuery) {
	switch at := p.Query.Get("attributes_at"); {
	case at == "":
		q.Nearest = len(q.By) > 0
	case at == "now":
	case at != "reading":
		p.Problemf("invalid attributes_at %q: use now or reading", at)
	case len(q.By) == 0:
		p.Problemf("attributes_at applies only to by: add by=site, for example")
	default:
		q.Historical = true
	}
}
