package client

import (
	"context"
	"net/url"
	"strconv"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// Expected is one page of the readings of q.Sensor with the band that was expected of each, thinned out by q.Step. It begins
// so many readings before q.From, or before the end where that is zero. The Next of a page is never empty: it also brings
// readings that come later.
func (c *Client) Expected(ctx context.Context, q ReadingsQuery, before int, cursor string) (v1.ExpectedList, error) {
	v := q.values(cursor)
	if before > 0 {
		v.Set("before", strconv.Itoa(before))
	}
	if q.Step > 0 {
		v.Set("step", q.Step.String())
	}
	return get[v1.ExpectedList](ctx, c, "/api/v1/devices/"+url.PathEscape(q.Device)+"/expected", v)
}
