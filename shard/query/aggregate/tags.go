package aggregate

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/shard/query/interpret"
	"github.com/sluice-iot/sluice/store/scan"
	tagged "github.com/sluice-iot/sluice/telemetry/series"
)

// tagPrefix in Query.By selects a tag even if the device has an attribute of that name.
const tagPrefix = "tags."

func (q *Query) selection() scan.Sensors { return scan.WithTags(q.Sensors) }

// findTagged returns the devices of a batch that have selected series with tags, which stores cannot aggregate by name.
// Without any, it narrows the selection to the names, for which a database has an index.
func (b *batch) findTagged(ctx context.Context) (found map[int]bool, err error) {
	if len(b.selected.Prefixes) == 0 || b.shard.Buckets == nil {
		return nil, nil
	}
	found = map[int]bool{}
	prefixes := scan.Sensors{Prefixes: b.selected.Prefixes}
	err = b.shard.Devices.Sensors(ctx, b.ids, func(device int, names, _ []string, complete bool) {
		if !complete && len(names) > 0 || slices.ContainsFunc(names, prefixes.Has) {
			found[device] = true
		}
	})
	if len(found) == 0 {
		b.selected.Prefixes = nil
	}
	return found, err
}

// groupSensor returns the name by which a series was selected. A group adds up the series of one name.
func (q *Query) groupSensor(name string) string {
	if base := interpret.Base(name); base != name && slices.Contains(q.Sensors, base) && !slices.Contains(q.Sensors, name) {
		return base
	}
	return name
}

// withTags fills the values that a device lacks in the key of a group with the tags of a series.
func (e *evaluator) withTags(group, name string) string {
	if !strings.Contains(name, "{") {
		return group
	}
	_, labels := tagged.Parse(name)
	if labels == nil {
		_, labels, _ = tagged.ParseShortened(name)
	}
	values := GroupValues(group)
	for i, field := range e.By {
		for _, l := range labels {
			if values[i] == "" && l.Name == strings.TrimPrefix(field, tagPrefix) {
				values[i] = l.Value
				e.outcome.Fields |= 1 << i
			}
		}
	}
	return string(appendKey(nil, values))
}

// mayTakeTags reports whether withTags can change the key of a group.
func (e *evaluator) mayTakeTags(group string) bool {
	return slices.Contains(GroupValues(group), "")
}

// hasReadings reports whether a series has readings in the range, or a starting value for it.
func (d *device) hasReadings(sensor string) bool {
	s := d.find(sensor)
	return s != nil && (len(s.cells) > 0 || s.earlier)
}

// omittedNamesMax covers three phases with two tariffs.
const omittedNamesMax = 6

// reportOmitted names the tagged series of a device that its groups leave out.
func (e *evaluator) reportOmitted(d *device, names []string) {
	if len(names) == 0 || len(e.outcome.Assumptions) > assumptionsMax {
		return
	}
	slices.Sort(names)
	names = slices.Compact(names)
	if more := len(names) - omittedNamesMax; more > 0 {
		names = append(names[:omittedNamesMax], fmt.Sprintf("and %d more", more))
	}
	text := fmt.Sprintf("device %s: its group counts the series without tags, and leaves out %s: group by a tag, or select them by their full names",
		d.id, strings.Join(names, ", "))
	e.outcome.Assumptions = append(e.outcome.Assumptions, text)
}
