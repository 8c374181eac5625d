package targets

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/telemetry"
)

// Bounds of a set. More devices are a group.
const (
	IDsMax    = 100_000
	GroupsMax = 64
)

// Set is the union of some devices, of the members of some groups, and of those that an expression selects.
type Set struct {
	IDs    []string `json:"ids,omitempty"`
	Groups []string `json:"groups,omitempty"`
	Where  string   `json:"where,omitempty"`
}

// Empty reports whether the set names nothing.
func (s Set) Empty() bool { return len(s.IDs)+len(s.Groups) == 0 && s.Where == "" }

// Check sorts the names, drops duplicates and makes the expression portable. Its error is a device.ErrInvalid.
func (s *Set) Check() error {
	if err := s.check(); err != nil {
		return fmt.Errorf("%w: targets: %w", device.ErrInvalid, err)
	}
	return nil
}

func (s *Set) check() error {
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
	_, err := s.Compile(0)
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

// Add takes a target as AWS names one: the ARN of a thing or of a thing group, or the end of that, such as thinggroup/lamps.
func (s *Set) Add(target string) error {
	resource := target
	if fields := strings.SplitN(target, ":", 6); len(fields) == 6 && fields[0] == "arn" { // a name may have colons itself
		resource = fields[5]
	}
	switch kind, name, _ := strings.Cut(resource, "/"); {
	case kind == "thing" && name != "":
		s.IDs = append(s.IDs, name)
	case kind == "thinggroup" && name != "":
		s.Groups = append(s.Groups, name)
	default:
		return fmt.Errorf("%w: target %.200q is neither arn:aws:iot:REGION:ACCOUNT:thing/NAME nor ...:thinggroup/NAME", device.ErrInvalid, target)
	}
	return nil
}

// idsShown are named by String.
const idsShown = 3

// String describes the set in a line.
func (s Set) String() string {
	parts := slices.Clone(s.IDs[:min(len(s.IDs), idsShown)])
	if more := len(s.IDs) - idsShown; more > 0 {
		parts = append(parts, fmt.Sprintf("%d more", more))
	}
	for _, name := range s.Groups {
		parts = append(parts, "group "+name)
	}
	if s.Where != "" {
		parts = append(parts, "where "+s.Where)
	}
	return strings.Join(parts, ", ")
}

// For is the set as one of so many shards has to get it: without the ids of the others.
func (s Set) For(shard telemetry.ShardID, shards uint32) Set {
	out := Set{Groups: s.Groups, Where: s.Where}
	for _, id := range s.IDs {
		if telemetry.ShardOf(id, shards) == shard {
			out.IDs = append(out.IDs, id)
		}
	}
	return out
}

// Split is For for all shards at once, by their numbers.
func (s Set) Split(shards uint32) []Set {
	out := slices.Repeat([]Set{{Groups: s.Groups, Where: s.Where}}, int(shards))
	for _, id := range s.IDs {
		part := &out[telemetry.ShardOf(id, shards)]
		part.IDs = append(part.IDs, id)
	}
	return out
}

// Append encodes the set.
func (s Set) Append(b []byte) []byte {
	for _, names := range [...][]string{s.IDs, s.Groups} {
		b = wire.AppendUint(b, uint64(len(names)))
		for _, name := range names {
			b = wire.AppendString(b, name)
		}
	}
	return wire.AppendString(b, s.Where)
}

// Read reads what Append has written; errors latch in r.
func Read(r *wire.Reader) (s Set) {
	for _, names := range [...]*[]string{&s.IDs, &s.Groups} {
		for range r.Count(1) {
			*names = append(*names, r.String())
		}
	}
	s.Where = r.String()
	return s
}

// Matcher is a set at one moment. It is immutable.
type Matcher struct {
	ids, groups []string // ascending
	where       *filter.Expression
}

// Compile reads the expression. now, in microseconds, is what its times before now refer to.
func (s Set) Compile(now int64) (m *Matcher, err error) {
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
