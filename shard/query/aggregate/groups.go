package aggregate

import (
	"context"
	"math"
	"slices"
	"sort"
	"strings"

	"github.com/sluice-iot/sluice/shard/device/attributes"
	"github.com/sluice-iot/sluice/telemetry"
)

// ByGroup in Query.By stands for each of a device's groups.
const ByGroup = "group"

// period is a time in which a device belongs to the same groups. It lasts until the next period.
type period struct {
	from    int64
	groups  []string // keys
	unknown bool     // the attribute history does not reach back this far
}

func periodAt(list []period, time int64) int32 {
	return int32(max(0, sort.Search(len(list), func(i int) bool { return list[i].from > time })-1))
}

// appendKey encodes the values of a group so that keys sort like the values.
func appendKey(key []byte, values []string) []byte {
	for _, v := range values {
		key = append(append(key, strings.ReplaceAll(v, "\x00", "\x00\x01")...), 0, 0)
	}
	return key
}

// GroupValues returns the value of each field of Query.By for the owner of a row.
func GroupValues(key string) []string {
	values := strings.Split(key, "\x00\x00")
	for i, v := range values {
		values[i] = strings.ReplaceAll(v, "\x00\x01", "\x00")
	}
	return values[:len(values)-1]
}

// attributeNames returns the attribute behind each field of By.
func (q *Query) attributeNames() []string {
	names := make([]string, len(q.By))
	for i, field := range q.By {
		if names[i] = strings.TrimPrefix(field, "attributes."); field == ByGroup {
			names[i] = telemetry.FleetGroup
		}
	}
	return names
}

// periodsOf returns the periods of devices. Devices with the same constant values share one list.
func (e *evaluator) periodsOf(ctx context.Context, ids []string) ([][]period, error) {
	names := e.attributeNames()
	out, shared := make([][]period, len(ids)), map[string][]period{}
	var key []byte
	past := attributePast{e: e, ids: ids, groups: slices.Index(names, telemetry.FleetGroup)}
	past.use = func(device int, from int64, values []string) {
		key = appendKey(key[:0], values)
		constant := shared[string(key)]
		if constant == nil {
			constant = []period{e.newPeriod(values)}
			shared[string(key)] = constant
		}
		switch {
		case out[device] == nil, from <= e.From && !e.Fill.UsesNeighbors():
			out[device] = constant
		case from < e.To || e.Fill.UsesNeighbors():
			next := constant[0]
			next.from = from
			out[device] = append(out[device], next)
		}
	}
	if !e.Historical && !e.Nearest {
		return out, e.shard.Devices.Attributes(ctx, ids, names, false, past.use)
	}
	err := e.shard.Devices.Attributes(ctx, ids, names, true, past.add)
	past.flush()
	return out, err
}

func (e *evaluator) newPeriod(values []string) period {
	for i, v := range values {
		if v != "" {
			e.outcome.Fields |= 1 << i
		}
	}
	p := period{from: math.MinInt64, unknown: e.Historical && slices.Contains(values, attributes.Unknown)}
	if at := slices.Index(e.By, ByGroup); at >= 0 {
		one := slices.Clone(values)
		for _, one[at] = range slices.Compact(slices.Sorted(telemetry.Items(values[at]))) {
			p.groups = append(p.groups, string(appendKey(nil, one)))
		}
	}
	if len(p.groups) == 0 {
		p.groups = []string{string(appendKey(nil, values))}
	}
	return p
}

// addToGroups pools the cells of a device. A series without tags stands alone in its group, because it is usually the total of
// the tagged ones.
func (e *evaluator) addToGroups(t *table, d *device) error {
	var omitted []string
	for i, p := range d.periods {
		for _, s := range d.series {
			part, present := s.column, s.earlier
			part.sensor = e.groupSensor(s.sensor)
			if len(d.periods) > 1 {
				part.cells, part.before, part.after = ofPeriod(s.cells, i), ofPeriod(s.before, i), ofPeriod(s.after, i)
				present = present && int(periodAt(d.periods, e.From)) == i
			}
			if p.unknown && len(part.cells) > 0 {
				e.warn("its attribute history does not cover the time range, so some readings are in the group %s", attributes.Unknown)
			}
			for _, group := range p.groups {
				key := e.withTags(group, s.sensor)
				if key == group && part.sensor != s.sensor && d.hasReadings(part.sensor) {
					omitted = append(omitted, s.sensor)
					continue
				}
				if err := t.add(key, &part, present && e.Fill.Mode != fillNone); err != nil {
					return err
				}
			}
		}
	}
	e.reportOmitted(d, omitted)
	return nil
}

func ofPeriod(cells []cell, index int) []cell {
	lo := sort.Search(len(cells), func(i int) bool { return int(cells[i].period) >= index })
	hi := sort.Search(len(cells), func(i int) bool { return int(cells[i].period) > index })
	return cells[lo:hi]
}
