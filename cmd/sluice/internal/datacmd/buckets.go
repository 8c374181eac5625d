package datacmd

import (
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/listing"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

func (c *QueryCmd) bucketColumns(aggs []string) []listing.Column[api.Bucket] {
	begin := func(b *api.Bucket) string { return b.Time.String() }
	local := begin
	if c.TZ != "" {
		local = func(b *api.Bucket) string { return b.Time.Time().In(c.zone).Format(time.RFC3339) }
	}
	out := []listing.Column[api.Bucket]{{Name: "time", Title: "", Cell: begin}, {Name: "", Title: "TIME", Cell: local}, {Name: "sensor", Title: "SENSOR", Cell: func(b *api.Bucket) string { return b.Sensor }}}
	for _, a := range aggs {
		value := func(b *api.Bucket) float64 {
			f, _ := b.Figure(a)
			return figure(a, f)
		}
		out = append(out, listing.Column[api.Bucket]{Name: ">" + a, Title: "", Cell: func(b *api.Bucket) string { return strconv.FormatFloat(value(b), 'g', -1, 64) }},
			listing.Column[api.Bucket]{Name: "", Title: ">" + strings.ToUpper(a), Cell: func(b *api.Bucket) string { return output.Number(value(b)) }})
	}
	return out
}

// meanDigits is how many digits of a mean are shown: those behind are what its sum
// was rounded to. JSON has them all.
const meanDigits = 12

// figure is a figure as people read it: a mean without the noise of its sum, the
// others, which are values that were measured, as they are.
func figure(agg string, f float64) float64 {
	if agg != "avg" {
		return f
	}
	short, err := strconv.ParseFloat(strconv.FormatFloat(f, 'g', meanDigits, 64), 64)
	if err != nil {
		return f // what FormatFloat writes can be read, unless it rounds to infinity
	}
	return short
}
