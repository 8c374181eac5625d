package attributes

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

// GroupsMax bounds the groups that [Regroup] puts a device into. AWS has 10.
const GroupsMax = 64

// Regroup is a put that changes nothing but the groups of a device, if these still are what was read: a device that reports other
// attributes all the time, or as many as it may have, cannot keep itself in or out of a group. It is nil if nothing is to be changed.
func Regroup(id, was, group string, member bool, received int64) (*Put, error) {
	groups := slices.Collect(telemetry.Items(was))
	switch {
	case slices.Contains(groups, group) == member:
		return nil, nil
	case !member:
		groups = slices.DeleteFunc(groups, func(name string) bool { return name == group })
	case len(groups) >= GroupsMax:
		return nil, fmt.Errorf("%w: device %s is in %d groups, which is the limit", device.ErrInvalid, id, len(groups))
	default:
		groups = append(groups, group)
	}
	p := &Put{Received: received, Device: id, groupsWere: &was}
	if len(groups) > 0 {
		p.Attributes = []telemetry.Attribute{{Key: telemetry.FleetGroup, Value: strings.Join(groups, ",")}}
	}
	return p, p.Check()
}

// regroup applies such a put.
func (s *State) regroup(dev uint32, at device.At, p *Put) {
	l, key := s.lists.At(dev), s.devices.Number(telemetry.FleetGroup)
	fresh := slices.DeleteFunc(slices.Clone(l.of), func(a attribute) bool { return a.key == key })
	if len(p.Attributes) > 0 {
		i, _ := slices.BinarySearchFunc(fresh, telemetry.FleetGroup, func(a attribute, name string) int { return strings.Compare(s.devices.Name(a.key), name) })
		fresh = slices.Insert(fresh, i, attribute{key: key, value: p.Attributes[0].Value})
	}
	l.revision, l.of = at.Serial(), fresh
	s.stored, s.changed = true, append(s.changed, key)
}
