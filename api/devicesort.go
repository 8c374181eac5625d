package api

import (
	"context"
	"fmt"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// DeviceSorter is implemented by a Reader that can list devices in the order of a health field.
type DeviceSorter interface {
	// SortedDevices returns devices with their positions, one of which q.After can be. An unknown order is ErrInvalid.
	SortedDevices(ctx context.Context, q DeviceQuery, order string) (devices []v1.Device, positions []string, err error)
}

func sortParam() *huma.Param {
	return queryParam("sort", "severity, last_seen, rate, battery or signal, with a leading - for descending order; "+
		"limit is then at most 1,000, and a device whose value changes between pages can be repeated or missed", stringSchema())
}

func (s *Server) listSortedDevices(ctx context.Context, p *params, order string) (list v1.DeviceList, err error) {
	sorter := s.backend.Abilities.DeviceSorter
	if sorter == nil {
		return list, fmt.Errorf("this server cannot sort devices: %w", v1.ErrInvalid)
	}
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
	devices, positions, err := sorter.SortedDevices(ctx, q, order)
	if err != nil {
		return list, err
	}
	list.Devices, list.Next = page(devices, limit, func(*v1.Device) string { return sealCursor(cursorDevice, order, []byte(positions[limit-1])) })
	return list, nil
}
