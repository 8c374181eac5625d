package dashboard

import (
	"cmp"
	"errors"
	"maps"
	"net/url"
	"strconv"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/features/query"
)

// BucketOptions returns the fields of a panel that are parameters of a query for buckets, except for agg.
func BucketOptions(p *v1.Panel) url.Values {
	query := url.Values{
		"step": {p.Step}, "tz": {p.TZ}, "offset": {p.Offset}, "fill": {p.Fill}, "max_hold": {p.MaxHold},
		"by": {strings.Join(p.By, ",")}, "attributes_at": {p.AttributesAt},
	}
	maps.DeleteFunc(query, func(_ string, values []string) bool { return values[0] == "" })
	if p.Top != 0 {
		query.Set("top", strconv.Itoa(p.Top))
	}
	if p.Bottom != 0 {
		query.Set("bottom", strconv.Itoa(p.Bottom))
	}
	if p.Partial {
		query.Set("partial", "true")
	}
	return query
}

// Aggregates reports whether a panel names an aggregate or an option of buckets.
func Aggregates(p *v1.Panel) bool { return p.Agg != "" || len(BucketOptions(p)) > 0 }

func checkBuckets(p *v1.Panel) error {
	if p.Offset != "" && p.Step == "" {
		return errors.New("offset requires a step")
	}
	options := BucketOptions(p)
	options.Set("agg", cmp.Or(p.Agg, DefaultAgg))
	options.Set("step", cmp.Or(p.Step, "1h"))
	return query.CheckBuckets(options)
}
