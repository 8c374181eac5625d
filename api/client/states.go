package client

import (
	"context"
	"iter"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// StatesQuery selects the state timeline of one sensor.
type StatesQuery struct {
	Device  string
	Sensor  string
	From    time.Time  // inclusive; zero is open
	To      time.Time  // exclusive; zero is open
	Page    int        // intervals per request, 0 is 10,000
	Include v1.Quality // v1.QualityBad adds the intervals that are not good
}

// States walks the intervals of a timeline in order of time. An error ends the walk.
func (c *Client) States(ctx context.Context, q StatesQuery) iter.Seq2[v1.StateInterval, error] {
	readings := ReadingsQuery{Sensor: q.Sensor, From: q.From, To: q.To, Page: q.Page, Include: q.Include}
	return walk(func(cursor string) ([]v1.StateInterval, string, error) {
		l, err := get[v1.StateIntervalList](ctx, c, devicePath(q.Device)+"/states", readings.values(cursor))
		return l.States, l.Next, err
	})
}
