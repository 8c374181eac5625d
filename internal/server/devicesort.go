package server

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

func sortParam() *huma.Param {
	return queryParam("sort", "severity, last_seen, rate, battery or signal, with a leading - for descending order; "+
		"limit is then at most 1,000, and a device whose value changes between pages can be repeated or missed", stringSchema())
}

func (s *Server) listSortedDevices(ctx context.Context, p *params, order string) (list v1.DeviceList, err error) {
	q := p.search()
	limit := p.limit(v1.ReadingsLimitDefault) // lower than by ID, because every shard returns a whole page
	q.Limit = limit + 1
	if cursor := p.query.Get("cursor"); cursor != "" {
		position, err := openCursor(cursorDevice, order, cursor)
		if err != nil {
			p.problem("%v", err)
		}
		q.After = string(position)
	}
	release, err := s.beginRead(ctx, p, "")
	if err != nil {
		return list, err
	}
	defer release()
	devices, positions, err := s.backend.Reader.SortedDevices(ctx, q, order)
	if err != nil {
		return list, err
	}
	list.Devices, list.Next = page(devices, limit, func(*v1.Device) string { return sealCursor(cursorDevice, order, []byte(positions[limit-1])) })
	return list, nil
}
