package attributes

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

// Tags are the entity tags of one precondition: revisions of attributes, or any.
type Tags struct {
	Given     bool // the precondition is there at all
	Any       bool // "*"
	Revisions []uint64
}

// hold reports whether the present attributes are among the tags.
func (t *Tags) hold(exists bool, revision uint64) bool {
	return exists && (t.Any || slices.Contains(t.Revisions, revision))
}

// tagsMax bounds the revisions of one precondition; a client compares with one.
const tagsMax = 32

// Put replaces the attributes of a device if its preconditions hold. It makes a
// device that the shard does not know.
type Put struct {
	Received   int64 // microseconds, for a device that is made
	Device     string
	Match      Tags // If-Match
	NoneMatch  Tags // If-None-Match
	Attributes []telemetry.Attribute

	groupsWere *string // of a put that Regroup has made
}

// Status says what became of a put.
type Status byte

// The statuses; the numbers are part of snapshots and travel between nodes.
const (
	Stored   Status = 1 // the attributes are replaced
	Created  Status = 2 // and the device is new
	Mismatch Status = 3 // a precondition does not hold; nothing has changed
)

// Result is the answer to a put. Revision is that of the attributes as they
// are afterwards.
type Result struct {
	Status   Status
	Revision uint64
}

func (r Result) encode() []byte { return wire.AppendUint([]byte{byte(r.Status)}, r.Revision) }

// ReadResult reads the response to a put.
func ReadResult(response []byte) (Result, error) {
	r := wire.NewReader(response)
	res := Result{Status: Status(r.Byte()), Revision: r.Uint()}
	if r.Err() != nil || res.Status < Stored || res.Status > Mismatch {
		return res, fmt.Errorf("response to a put has status %d: %w", res.Status, wire.ErrShort)
	}
	return res, nil
}

// The bits of the byte that says which preconditions a put has.
const (
	putMatch = 1 << iota
	putMatchAny
	putNoneMatch
	putNoneMatchAny
	putGroups
	putConditions = putMatch | putMatchAny | putNoneMatch | putNoneMatchAny | putGroups
)

// Request is the put as a request, to be proposed once.
func (p *Put) Request() []byte {
	b := device.Request(Kind, 0)
	if p.groupsWere != nil {
		b = device.Request(Kind, feature.Management)
	}
	b = wire.AppendInt(b, p.Received)
	b = wire.AppendString(b, p.Device)
	flags := byte(0)
	for bit, on := range [...]bool{p.Match.Given, p.Match.Any, p.NoneMatch.Given, p.NoneMatch.Any, p.groupsWere != nil} {
		if on {
			flags |= 1 << bit
		}
	}
	b = append(b, flags)
	for _, t := range [...]*Tags{&p.Match, &p.NoneMatch} {
		b = wire.AppendUint(b, uint64(len(t.Revisions)))
		for _, r := range t.Revisions {
			b = wire.AppendUint(b, r)
		}
	}
	b = wire.AppendUint(b, uint64(len(p.Attributes)))
	for _, a := range p.Attributes {
		b = wire.AppendString(b, a.Key)
		b = wire.AppendString(b, a.Value)
	}
	if p.groupsWere != nil {
		b = wire.AppendString(b, *p.groupsWere)
	}
	return b
}

func decodePut(body []byte) (*Put, error) {
	r, p := wire.NewReader(body), &Put{}
	p.Received, p.Device = r.Int(), r.String()
	flags := r.Byte()
	p.Match.Given, p.Match.Any = flags&putMatch != 0, flags&putMatchAny != 0
	p.NoneMatch.Given, p.NoneMatch.Any = flags&putNoneMatch != 0, flags&putNoneMatchAny != 0
	for _, t := range [...]*Tags{&p.Match, &p.NoneMatch} {
		for range r.Count(1) {
			t.Revisions = append(t.Revisions, r.Uint())
		}
	}
	for range r.Count(2) {
		p.Attributes = append(p.Attributes, telemetry.Attribute{Key: r.String(), Value: r.String()})
	}
	if flags&putGroups != 0 {
		were := r.String()
		p.groupsWere = &were
	}
	if r.Err() == nil && flags&^putConditions != 0 {
		return nil, fmt.Errorf("preconditions %#x require a later version: upgrade this node", flags)
	}
	if r.Err() != nil {
		return nil, r.Err()
	}
	return p, p.Check()
}

// Check sorts the attributes and refuses what the state must not hold.
func (p *Put) Check() error {
	if !telemetry.ValidDeviceID(p.Device) {
		return fmt.Errorf("invalid device id %q", p.Device)
	}
	if len(p.Match.Revisions) > tagsMax || len(p.NoneMatch.Revisions) > tagsMax {
		return fmt.Errorf("a precondition has more than %d entity tags: send only the one you read", tagsMax)
	}
	if p.groupsWere != nil && slices.ContainsFunc(p.Attributes, func(a telemetry.Attribute) bool { return a.Key != telemetry.FleetGroup }) {
		return fmt.Errorf("a group change contains attributes other than %s", telemetry.FleetGroup)
	}
	slices.SortFunc(p.Attributes, func(a, b telemetry.Attribute) int { return strings.Compare(a.Key, b.Key) })
	return checkWithUnits(p.Attributes)
}

// Apply implements device.Component: the request is a [Put], the response its [Result].
func (s *State) Apply(at device.At, request []byte) ([]byte, error) {
	p, err := decodePut(request)
	if err == nil && replaysWithoutUnitLimit(at.Level) {
		err = telemetry.CheckAttributes(p.Attributes)
	}
	if err != nil {
		return nil, fmt.Errorf("decode attribute update: %w", err)
	}
	if !s.admits(p) {
		return nil, fmt.Errorf("add attributes of %s: %w", p.Device, device.ErrNoMemory)
	}
	return s.put(at, p).encode(), nil
}

func (s *State) put(at device.At, p *Put) Result {
	dev, exists := s.devices.Find(p.Device)
	res, groups := Result{Status: Stored}, ""
	if exists {
		groups, _ = s.Value(dev, telemetry.FleetGroup)
		res.Revision = s.lists.Peek(dev).revision
	}
	if p.Match.Given && !p.Match.hold(exists, res.Revision) || p.NoneMatch.Given && p.NoneMatch.hold(exists, res.Revision) ||
		p.groupsWere != nil && *p.groupsWere != groups {
		res.Status = Mismatch
		return res
	}
	if !exists {
		res.Status = Created
		dev = s.devices.Add(p.Device, p.Received)
		s.devices.Devices.At(dev).LastSeen = p.Received
		if !replaysWithoutSeenOnPut(at.Level) { // as a replica does that reads the device from a snapshot
			s.devices.Seen(dev, p.Received)
		}
	}
	s.devices.Changed(at.Index, dev)
	res.Revision = at.Serial()
	before, announced := *s.lists.Peek(dev), len(s.changed)
	if p.groupsWere != nil {
		s.regroup(dev, at, p)
	} else {
		s.replace(dev, at, p)
	}
	s.announce(dev, s.changed[announced:]...)
	s.recordPut(at, dev, before, p.Received)
	next, _ := s.Value(dev, telemetry.FleetGroup)
	if exists && next != groups && s.OnRegroup != nil {
		s.OnRegroup(at, dev, groups, next)
	}
	if next != groups && s.OnMembership != nil {
		s.OnMembership(at, p.Device, groups, next, p.Received)
	}
	return res
}

// replace gives a device new attributes, sorted by key, and notes those that have another value
// now, are new, or are gone.
func (s *State) replace(dev uint32, at device.At, p *Put) {
	l, now := s.lists.At(dev), s.putTime(dev, at, p)
	fresh := make([]attribute, len(p.Attributes))
	s.stored = true
	for i, a := range p.Attributes {
		fresh[i] = attribute{key: s.devices.Number(a.Key), value: a.Value, time: now}
		if old := l.find(i, fresh[i].key); old == nil || old.value != a.Value {
			s.devices.Budget.Charge(growth(old, a.Value))
			s.changed = append(s.changed, fresh[i].key)
		}
	}
	for _, old := range l.of {
		if !slices.ContainsFunc(fresh, func(a attribute) bool { return a.key == old.key }) {
			s.changed = append(s.changed, old.key)
		}
	}
	l.revision, l.of = at.Serial(), fresh
}

// putTime is the time of attributes that an operator sets: that of the latest message of the device.
// So its next message can change them, whatever its clock says, and older ones cannot.
func (s *State) putTime(dev uint32, at device.At, p *Put) (latest int64) {
	if replaysWithoutTimes(at.Level) {
		return 0
	}
	for _, a := range s.lists.Peek(dev).of {
		latest = max(latest, a.time)
	}
	for n := range s.devices.EachSeries(dev) {
		latest = max(latest, s.devices.Series.Peek(n).Time)
	}
	return min(latest, p.Received)
}

// TakePut tells of the put that was just applied, for a store that keeps the history: the numbers
// of the names of the attributes that it has changed. ok is false if it has stored nothing.
func (s *State) TakePut() (changed []uint32, ok bool) {
	changed, ok, s.changed, s.stored = s.changed, s.stored, nil, false
	return changed, ok
}

// PutChanges tells what a put has changed, given the names of the attributes that TakePut told.
func PutChanges(request []byte, changed []string) (changes []telemetry.Change, err error) {
	p, err := decodePut(request)
	if err != nil {
		return nil, err
	}
	for _, key := range changed {
		c := telemetry.Change{Device: p.Device, Attribute: key, Gone: true, Time: p.Received}
		for _, a := range p.Attributes {
			if a.Key == key {
				c.Value, c.Gone = a.Value, false
			}
		}
		changes = append(changes, c)
	}
	return changes, nil
}
