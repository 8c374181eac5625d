package peers

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/zeebo/xxh3"

	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/shard/query/aggregate"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	devicesPerQuery = 20_000
	// seriesMax bounds the windows of one comparison to about 1 GiB.
	seriesMax = 4_000_000
)

// members are the selected devices. They are not changed once read.
type members struct {
	labels    map[string]string   // by device
	groups    map[string][]string // devices by label, in an order that is unrelated to their names
	ungrouped []string            // devices that lack an attribute

}

func (w *worker) readMembers(ctx context.Context) (*members, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	m := &members{labels: map[string]string{}, groups: map[string][]string{}}
	for q, more := (machine.DeviceQuery{Where: w.Where, Now: now(), Limit: devicesPerQuery}), true; more; {
		page, err := w.Shards.Devices(ctx, q)
		if err != nil {
			return nil, fmt.Errorf("select the devices: %w", err)
		}
		for i := range page {
			d := &page[i]
			if label, ok := w.Label(func(name string) string { return attribute(d, name) }); ok {
				m.labels[d.ID], m.groups[label] = label, append(m.groups[label], d.ID)
			} else {
				m.ungrouped = append(m.ungrouped, d.ID)
			}
			q.After = d.ID
		}
		if more = len(page) == q.Limit; len(m.labels)*len(w.Sensors) > seriesMax {
			return nil, fmt.Errorf("devices times sensors exceeds the limit of %d: select fewer", seriesMax)
		}
	}
	for _, ids := range m.groups {
		slices.SortFunc(ids, func(a, b string) int { return cmp.Compare(xxh3.HashString(a), xxh3.HashString(b)) })
	}
	return m, nil
}

func attribute(d *machine.Device, name string) string {
	if name == aggregate.ByGroup {
		name = telemetry.FleetGroup
	}
	for _, a := range d.Attributes {
		if a.Key == strings.TrimPrefix(name, "attributes.") {
			return a.Value
		}
	}
	return ""
}
