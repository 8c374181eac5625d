package rules

import (
	"fmt"
	"hash/maphash"
	"maps"
	"slices"

	"github.com/sluice-iot/sluice/device"
	"github.com/sluice-iot/sluice/device/anomalies"
	"github.com/sluice-iot/sluice/device/attributes"
	"github.com/sluice-iot/sluice/device/commands"
	"github.com/sluice-iot/sluice/device/filter"
	"github.com/sluice-iot/sluice/device/shadow"
	"github.com/sluice-iot/sluice/device/states"
	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// Kind is the number of the component.
const Kind device.Kind = 28

// Deps are the other components of the shard.
type Deps struct {
	Devices    *device.Registry
	Attributes *attributes.State
	Texts      *states.State
	Anomalies  *anomalies.State
	Commands   *commands.State
	Shadows    *shadow.State
	// Device returns a device for filters. The result is valid until the next call.
	Device func(dev uint32) filter.Device
	// Cleared is set in an edge agent, which runs no actions. It is called when the condition of an anomaly ends.
	Cleared func(id string)
}

// State has the rules of a shard and their progress for each device.
type State struct {
	deps    Deps
	rules   map[string]*installed
	devices device.Column[perDevice] // grows on demand
	queue   map[uint32][]queued      // by device, oldest first

	// The rest is derived, and not replicated.
	index   *index
	seed    maphash.Seed
	dirty   bitset // rules that the current message may affect
	scratch []filter.Latest
	effects effects
}

// installed is a rule in a shard. An edit replaces Rule and keeps the rest.
type installed struct {
	*Rule
	counters Counters
	number   int // in index.rules
}

type perDevice struct {
	tracks  []track     // of the rules that are not idle, sorted by name
	trends  []ruleTrend // of the forecast rules that select the device, sorted by name
	settled settled
}

// track is a rule that is not idle for a device.
type track struct {
	progress
	rule     *installed
	received int64 // receive time of the message that began pending or clearing
	alert    anomalies.RuleAlert
	quiet    bool // imported history has started it
	stale    bool // the anomaly was opened by a reading older than staleAfter
	late     bool // the message that began pending or clearing was such a reading
}

// New returns the component without rules.
func New(deps Deps) *State {
	s := &State{deps: deps, rules: map[string]*installed{}, queue: map[uint32][]queued{}, seed: maphash.MakeSeed()}
	s.reindex()
	return s
}

func (s *State) id(dev uint32) string { return s.deps.Devices.Devices.Peek(dev).ID }

func (s *State) of(dev uint32) *perDevice {
	for s.devices.Len() <= dev {
		s.devices.Add()
	}
	return s.devices.At(dev)
}

func (s *State) selects(r *Rule, dev uint32) bool {
	return r.devices == nil || r.devices.Matches(s.deps.Device(dev))
}

// obsolete reports whether a track must end because its rule, or the attributes of its device, have changed.
func (s *State) obsolete(dev uint32, t *track) bool {
	return s.rules[t.rule.Name] != t.rule || !slices.Contains(t.rule.condition.Sensors, t.cause.Sensor) ||
		!s.selects(t.rule.Rule, dev) && !s.delegated(dev, t) // an alert can arrive before the attributes
}

// abandon ends a track without an action.
func (s *State) abandon(at device.At, t *track, time int64) {
	if t.phase >= firing {
		s.deps.Anomalies.CloseRuleAlert(at, t.alert, time)
	}
	t.phase = idle
}

// update calls change for the tracks of a device, and removes those that become idle.
func (s *State) update(dev uint32, change func(*track)) {
	d := s.devices.At(dev)
	for i := range d.tracks {
		change(&d.tracks[i])
	}
	if d.tracks = slices.DeleteFunc(d.tracks, func(t track) bool { return t.phase == idle }); len(d.tracks) == 0 {
		d.tracks = nil
	}
	d.settled = settled{}
}

// Apply implements device.Component. The request, from Sync, sets and removes rules, or is a SeedRequest. It is harmless to repeat.
func (s *State) Apply(at device.At, request []byte) ([]byte, error) {
	if len(request) > 0 && request[0] == 0 { // an empty name
		return nil, s.applySeeds(wire.NewReader(request[1:]))
	}
	in, changes := wire.NewReader(request), map[string]*Rule{}
	for in.Err() == nil && in.Len() > 0 {
		name, text := in.String(), in.String()
		if changes[name] = nil; text == "" {
			continue
		}
		r, err := Parse(name, text)
		if err != nil {
			return nil, fmt.Errorf("%w: rule %.140q: %w", device.ErrInvalid, name, err)
		}
		changes[name] = r
	}
	if in.Err() != nil {
		return nil, fmt.Errorf("decode rules: %w", in.Err())
	}
	s.install(at, changes)
	return nil, nil
}

// install sets rules, and removes those that are nil.
func (s *State) install(at device.At, changes map[string]*Rule) {
	redefined, otherTrend := map[*installed]bool{}, map[*installed]bool{}
	for name, r := range changes {
		switch old := s.rules[name]; {
		case r == nil:
			delete(s.rules, name)
		case old == nil:
			s.rules[name] = &installed{Rule: r}
		default:
			redefined[old] = old.Condition != r.Condition || old.Clear != r.Clear || old.Within != r.Within
			otherTrend[old] = r.Within == 0 || old.Within != r.Within || old.TrendSensor() != r.TrendSensor() || old.direction() != r.direction()
			old.Rule = r
		}
	}
	s.reindex()
	for dev := range s.devices.Len() {
		d := s.devices.At(dev)
		d.trends = slices.DeleteFunc(d.trends, func(t ruleTrend) bool { return s.rules[t.rule.Name] != t.rule || otherTrend[t.rule] })
		s.update(dev, func(t *track) {
			switch {
			case s.obsolete(dev, t), redefined[t.rule] && t.phase == pending:
				s.abandon(at, t, at.Now)
			case redefined[t.rule]:
				t.phase = firing
			}
		})
	}
	for _, dev := range slices.Collect(maps.Keys(s.queue)) {
		s.setQueue(dev, slices.DeleteFunc(s.queue[dev], func(q queued) bool { return s.rules[q.rule.Name] != q.rule }))
	}
}

// Mute ends the anomalies and cancels the actions of a device that goes out of service.
func (s *State) Mute(at device.At, dev uint32) {
	if dev < s.devices.Len() {
		s.update(dev, func(t *track) { s.abandon(at, t, at.Now) })
	}
	delete(s.queue, dev)
}

// Forget implements device.Forgetter.
func (s *State) Forget(at device.At, id string, _ bool) {
	if dev, ok := s.deps.Devices.Find(id); ok {
		if s.Mute(at, dev); dev < s.devices.Len() {
			s.devices.At(dev).trends = nil
		}
	}
}

// Take implements device.Taker. Rules travel with the devices, so a new shard evaluates its first reading. Counters stay.
func (s *State) Take(from device.Component, m *device.Move) {
	other := from.(*State)
	for name, r := range other.rules {
		if s.rules[name] == nil {
			s.rules[name] = &installed{Rule: r.Rule}
		}
		if m.Own {
			s.rules[name].counters = r.counters
		}
	}
	s.reindex()
	for _, dev := range m.Devices {
		if dev.From >= other.devices.Len() {
			continue
		}
		for _, t := range other.devices.Peek(dev.From).tracks {
			t.rule = s.rules[t.rule.Name]
			s.of(dev.To).tracks = append(s.of(dev.To).tracks, t)
		}
		for _, t := range other.devices.Peek(dev.From).trends {
			if r := s.rules[t.rule.Name]; r.Text == t.rule.Text { // otherwise an edit is on its way, and the trend starts over
				s.of(dev.To).trends = append(s.of(dev.To).trends, ruleTrend{r, t.trend})
			}
		}
		for _, q := range other.queue[dev.From] {
			s.of(dev.To)
			s.queue[dev.To] = append(s.queue[dev.To], queued{s.rules[q.rule.Name], q.onClear})
		}
	}
}
