package retention

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/sluice-iot/sluice/shard/device/keeping"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// Fleet lists devices. Unlike a set of targets, the list includes retired ones, whose readings still follow their groups.
type Fleet interface {
	Devices(context.Context, machine.DeviceQuery) ([]machine.Device, error)
}

// Member is a device with its groups.
type Member struct {
	ID     string
	Groups []string
}

const (
	membersPage = 40_000 // every page costs a scan of all devices
	pageTimeout = time.Minute
)

// Members yields the devices that a query selects, in the order of their ids.
func Members(ctx context.Context, fleet Fleet, q machine.DeviceQuery) iter.Seq2[Member, error] {
	q.Limit, q.Tell, q.Registered, q.Now = membersPage, machine.TellGroups, true, time.Now().UnixMicro()
	return func(yield func(Member, error) bool) {
		for {
			ctx, cancel := context.WithTimeout(ctx, pageTimeout)
			page, err := fleet.Devices(ctx, q)
			cancel()
			if err != nil {
				yield(Member{}, fmt.Errorf("list the groups of devices: %w", err))
				return
			}
			for i := range page {
				m := Member{ID: page[i].ID}
				for _, a := range page[i].Attributes {
					if a.Key == telemetry.FleetGroup {
						m.Groups = slices.Collect(telemetry.Items(a.Value))
					}
				}
				if q.After = m.ID; !yield(m, nil) {
					return
				}
			}
			if len(page) < q.Limit {
				return
			}
		}
	}
}

// expiry resolves the groups of the rules.
func expiry(ctx context.Context, r Rules, fleet Fleet, now time.Time, delay time.Duration) (*store.Expiry, error) {
	sensors, groups := keeping.Names(r)
	e := &store.Expiry{Now: now.UnixMicro(), ReceivedBefore: now.Add(-delay).UnixMicro(), Devices: map[string]int{}, Version: xxh3.HashString(r.Text())}
	schedules := map[string]int{} // by groups
	scheduleOf := func(in []string) (key string, i int) {
		key = strings.Join(in, ",")
		i, ok := schedules[key]
		if !ok {
			s := store.Schedule{Sensors: map[string]store.Keep{}, Other: r.Keep(in, "")}
			for _, sensor := range sensors {
				s.Sensors[sensor] = r.Keep(in, sensor)
			}
			i = len(e.Schedules)
			schedules[key], e.Schedules = i, append(e.Schedules, s)
		}
		return key, i
	}
	scheduleOf(nil)
	if len(groups) == 0 {
		return e, nil
	}
	for m, err := range Members(ctx, fleet, machine.DeviceQuery{Where: `group like "*"`}) {
		if err != nil {
			return nil, err
		}
		in := slices.DeleteFunc(m.Groups, func(g string) bool { _, named := slices.BinarySearch(groups, g); return !named })
		if slices.Sort(in); len(in) > 0 {
			key, i := scheduleOf(in)
			e.Devices[m.ID], e.Version = i, xxh3.HashStringSeed(m.ID+","+key, e.Version)
		}
	}
	return e, nil
}
