package aggregate

import (
	"context"
	"fmt"
	"slices"

	"github.com/sluice-iot/sluice/telemetry"
)

// Past is an optional part of Devices. It keeps a total from changing silently when a device is deleted or moves.
type Past interface {
	// Deleted returns the selected devices that were deleted without their readings after a time, in no order. Those that were
	// deleted up to the time dropped may be missing.
	Deleted(s Selection, from int64) (ids []string, dropped int64, _ error)
	// Moved visits the devices that belonged to another group after a time, or that the selection treated differently, until
	// visit returns false. by has the names of attributes. visit must not block.
	Moved(ctx context.Context, s Selection, by []string, from int64, visit func(Move) bool) error
}

// Move is a change of an attribute.
type Move struct {
	Device, Attribute string
	Time              int64
}

// selectDevices is Devices.Select for all matches, including the deleted devices that may have readings in the range.
func (e *evaluator) selectDevices(ctx context.Context, s Selection, limit int) ([]string, error) {
	ids, err := e.shard.Devices.Select(ctx, s, "", limit)
	past := e.shard.Past
	if err != nil || past == nil {
		return ids, err
	}
	deleted, dropped, err := past.Deleted(s, e.From)
	if dropped > 0 && dropped >= e.From && s.IDs == nil {
		e.outcome.warn("devices that were deleted up to " + formatTime(dropped) + " may be missing: query them by their IDs")
	}
	if len(deleted) > 0 {
		ids = append(ids, deleted...)
		slices.Sort(ids)
	}
	return slices.Compact(ids), err
}

// reportMoves names the devices whose readings a total assigns by attributes that they did not have at the time.
func (e *evaluator) reportMoves(ctx context.Context) error {
	past := e.shard.Past
	if past == nil {
		return nil
	}
	var by []string
	if !e.Historical && !e.Nearest {
		by = e.attributeNames()
	}
	return past.Moved(ctx, e.Selection, by, e.From, func(m Move) bool {
		remedy := "group by it with --attributes-at reading (attributes_at=reading) to use its value at the time of each reading"
		name := fmt.Sprintf("attribute %q", m.Attribute)
		if m.Attribute == telemetry.FleetGroup {
			name = "groups"
		}
		e.outcome.Assumptions = append(e.outcome.Assumptions, fmt.Sprintf(
			"device %s: its %s changed at %s, and its earlier readings count by the present value: %s", m.Device, name, formatTime(m.Time), remedy))
		return len(e.outcome.Assumptions) < assumptionsMax
	})
}
