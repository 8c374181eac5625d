package datacmd

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/listing"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

func (c *QueryCmd) bucketColumns(aggs []string) []listing.Column[v1.Bucket] {
	begin := func(b *v1.Bucket) string { return b.Time.String() }
	local := begin
	if c.TZ != "" {
		local = func(b *v1.Bucket) string { return b.Time.Time().In(c.zone).Format(time.RFC3339) }
	}
	out := []listing.Column[v1.Bucket]{{Name: "time", Title: "", Cell: begin}, {Name: "", Title: "TIME", Cell: local}, {Name: "sensor", Title: "SENSOR", Cell: func(b *v1.Bucket) string { return b.Sensor }}}
	for _, a := range aggs {
		cell := func(format func(float64) string, missing string) func(*v1.Bucket) string {
			return func(b *v1.Bucket) string {
				if f, ok := b.Figure(a); ok {
					return format(figure(a, f))
				}
				return missing
			}
		}
		out = append(out, listing.Column[v1.Bucket]{Name: ">" + a, Cell: cell(func(f float64) string { return strconv.FormatFloat(f, 'g', -1, 64) }, "")},
			listing.Column[v1.Bucket]{Title: ">" + strings.ToUpper(a), Cell: cell(output.Number, "-")})
	}
	return out
}

// groupColumns puts the fields of --by in front of the columns of a bucket.
func (c *QueryCmd) groupColumns(aggs []string) (out []listing.Column[v1.GroupBucket]) {
	for _, field := range c.By {
		if field != "" && field != "sensor" {
			out = append(out, listing.Column[v1.GroupBucket]{Name: field, Title: strings.ToUpper(field), Cell: func(b *v1.GroupBucket) string { return b.Group[field] }})
		}
	}
	for _, column := range c.bucketColumns(aggs) {
		out = append(out, listing.Column[v1.GroupBucket]{Name: column.Name, Title: column.Title, Cell: func(b *v1.GroupBucket) string { return column.Cell(&b.Bucket) }})
	}
	return out
}

// meanDigits is how many digits of a mean are shown: those behind are what its sum
// was rounded to. JSON has them all.
const meanDigits = 12

// figure rounds a computed aggregate to remove floating-point noise. Measured values and large totals keep their digits.
func figure(agg string, f float64) float64 {
	if slices.Contains([]string{"min", "max", "first", "last", "count"}, agg) || agg != "avg" && math.Abs(f) >= 1e9 {
		return f
	}
	short, err := strconv.ParseFloat(strconv.FormatFloat(f, 'g', meanDigits, 64), 64)
	if err != nil {
		return f // what FormatFloat writes can be read, unless it rounds to infinity
	}
	return short
}
