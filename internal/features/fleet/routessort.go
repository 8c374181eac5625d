package fleet

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

func sortParam() *huma.Param {
	return httpapi.QueryParam("sort", "severity, last_seen, rate, battery or signal, with a leading - for descending order; "+
		"limit is then at most 1,000, and a device whose value changes between pages can be repeated or missed", httpapi.StringSchema())
}

func (s *routes) listSortedDevices(ctx context.Context, p *httpapi.Params, order string) (list v1.DeviceList, err error) {
	q := parseSearch(p)
	limit := p.Limit(v1.ReadingsLimitDefault) // lower than by ID, because every shard returns a whole page
	q.Limit = limit + 1
	if cursor := p.Query.Get("cursor"); cursor != "" {
		position, err := httpapi.DecodeCursor(httpapi.CursorDevice, order, cursor)
		if err != nil {
			p.Problemf("%v", err)
		}
		q.After = string(position)
	}
	release, err := s.BeginRead(ctx, p, "")
	if err != nil {
		return list, err
	}
	defer release()
	devices, positions, err := s.service.SortedDevices(ctx, q, order)
	if err != nil {
		return list, err
	}
	list.Devices, list.Next = httpapi.CutPage(devices, limit, func(*v1.Device) string {
		return httpapi.EncodeCursor(httpapi.CursorDevice, order, []byte(positions[limit-1]))
	})
	return list, nil
}
