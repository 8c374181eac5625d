package targets

import (
	"fmt"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/api/v1/targetspec"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/telemetry"
)

// Bounds of a set. More devices are a group.
const (
	IDsMax    = 100_000
	GroupsMax = 64
)

// Check sorts the names, drops duplicates and makes the expression portable. Its error is a device.ErrInvalid.
func Check(s *targetspec.Set) error {
	if err := check(s); err != nil {
		return fmt.Errorf("%w: targets: %w", device.ErrInvalid, err)
	}
	return nil
}

func check(s *targetspec.Set) error {
	s.IDs, s.Groups = ascending(s.IDs), ascending(s.Groups)
	switch {
	case s.Empty():
		return fmt.Errorf("none specified: give ids, groups or a where expression (%s selects all devices)", `id like "*"`)
	case len(s.IDs) > IDsMax:
		return fmt.Errorf("%d ids, at most %d: use a group instead", len(s.IDs), IDsMax)
	case len(s.Groups) > GroupsMax:
		return fmt.Errorf("%d groups, at most %d", len(s.Groups), GroupsMax)
	}
	for _, id := range s.IDs {
		if !telemetry.ValidDeviceID(id) {
			return fmt.Errorf("invalid device id %.140q", id)
		}
	}
	for _, name := range s.Groups {
		if err := telemetry.CheckGroup(name); err != nil {
			return err
		}
	}
	_, err := Compile(*s, 0)
	return err
}

// ascending returns names sorted, each once. It does not change its argument.
func ascending(names []string) []string {
	for i := 1; i < len(names); i++ {
		if names[i-1] >= names[i] {
			return slices.Compact(slices.Sorted(slices.Values(names)))
		}
	}
	return names
}

// Matcher is a set at one moment. It is immutable.
type Matcher struct {
	ids, groups []string // ascending
	where       *filter.Expression
}

// Compile reads the expression. now, in microseconds, is what its times before now refer to.
func Compile(s targetspec.Set, now int64) (m *Matcher, err error) {
	m = &Matcher{ids: ascending(s.IDs), groups: ascending(s.Groups)}
	if s.Where != "" {
		if m.where, err = filter.Parse(s.Where, time.UnixMicro(now)); err != nil {
			return nil, err
		}
	}
	return m, nil
}

func (m *Matcher) names(id string) bool {
	_, ok := slices.BinarySearch(m.ids, id)
	return ok
}

// describes reports whether the groups or the expression select a device.
func (m *Matcher) describes(d filter.Device) bool {
	if len(m.groups) > 0 {
		list, _ := d.Attribute(telemetry.FleetGroup)
		for name := range telemetry.Items(list) {
			if _, ok := slices.BinarySearch(m.groups, name); ok {
				return true
			}
		}
	}
	return m.where != nil && m.where.Matches(d)
}
