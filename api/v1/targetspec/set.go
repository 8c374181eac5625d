package targetspec

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/api/v1/apitype"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/telemetry"
)

// Set is the union of some devices, of the members of some groups, and of those that an expression selects.
type Set struct {
	IDs    []string `json:"ids,omitempty"`
	Groups []string `json:"groups,omitempty"`
	Where  string   `json:"where,omitempty"`
}

// Empty reports whether the set names nothing.
func (s Set) Empty() bool { return len(s.IDs)+len(s.Groups) == 0 && s.Where == "" }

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
		return fmt.Errorf("%w: target %.200q is neither arn:aws:iot:REGION:ACCOUNT:thing/NAME nor ...:thinggroup/NAME", apitype.ErrInvalid, target)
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
