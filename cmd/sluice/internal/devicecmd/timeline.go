package devicecmd

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/listing"
	"github.com/sluice-iot/sluice/telemetry"
)

type timelineCmd struct {
	seriesFlags
	From    string `placeholder:"TIME" help:"Start time: RFC 3339, a date, Unix seconds or milliseconds, or 2h for two hours ago."`
	To      string `placeholder:"TIME" help:"End time (exclusive)."`
	Include string `placeholder:"bad" help:"Also print the intervals that are bad, stale or uncertain."`
	Limit   int    `default:"1000" help:"Maximum number of intervals; 0 for all, the default in a pipe or file."`
	listing.FormatFlag
}

// Run implements kong.
func (c *timelineCmd) Run(ctx context.Context) error {
	series, err := c.query(c.From, c.To)
	if err != nil {
		return err
	}
	q := client.StatesQuery{Device: series.Device, Sensor: series.Sensor, From: series.From, To: series.To}
	if q.Include, err = v1.ParseInclude(c.Include, telemetry.QualityMarked); err != nil {
		return err
	}
	if c.Limit < 0 {
		return errors.New("--limit must not be negative: use 0 for all intervals")
	}
	return c.With(func(cl *client.Client) error {
		found := false
		err := listing.Print(c.Selected(), "states", c.Limit, intervalColumns, func(yield func(v1.StateInterval, error) bool) {
			for in, err := range cl.States(ctx, q) {
				if found = true; !yield(in, err) {
					return
				}
			}
		})
		if err != nil || found {
			return err
		}
		return explainEmpty(ctx, cl, series)
	})
}

var intervalColumns = []listing.Column[v1.StateInterval]{
	{Name: "from", Title: "FROM", Cell: func(in *v1.StateInterval) string { return in.From.String() }},
	{Name: "to", Title: "TO", Cell: func(in *v1.StateInterval) string {
		if in.To == nil {
			return ""
		}
		return in.To.String()
	}},
	{Title: ">DURATION", Cell: func(in *v1.StateInterval) string {
		if in.To == nil {
			return "ongoing"
		}
		return in.To.Time().Sub(in.From.Time()).Round(time.Millisecond).String()
	}},
	{Name: "state", Title: "STATE", Cell: func(in *v1.StateInterval) string { return in.State }},
	{Name: "kind", Cell: func(in *v1.StateInterval) string { return in.Kind }},
	{Name: ">readings", Title: ">READINGS", Cell: func(in *v1.StateInterval) string { return strconv.FormatInt(in.Readings, 10) }},
	{Name: "status", Title: "QUALITY", Cell: func(in *v1.StateInterval) string { return string(in.Status) }},
}
