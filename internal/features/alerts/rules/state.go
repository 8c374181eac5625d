package rules

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	commandstate "github.com/sluice-iot/sluice/internal/features/commands/state"
	shadowstate "github.com/sluice-iot/sluice/internal/features/shadows/state"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/device/attributes"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/shard/device/health"
	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/shard/device/states"
)

// Kind is the number of the component.
const Kind device.Kind = 28

// Deps are the other components of the shard.
type Deps struct {
	Devices    *device.Registry
	Attributes *attributes.State
	Texts      *states.State
	Anomalies  *anomalies.State
	Commands   *commandstate.State
	Shadows    *shadowstate.State
	Health     *health.State
	Sensors    *sensor.State    // may be nil
	Meanings   *earlierMeanings // nil keeps no earlier meanings
	// Registered, unless nil, visits the devices that have nothing but credentials. It holds the lock for some at a time.
	Registered func(lock sync.Locker, visit func(filter.Device))
	// RecentTimes returns the times of a device's latest messages, ascending.
	RecentTimes func(dev uint32) []int64
	// Level returns the feature level of the shard. nil is the latest.
	Level func() uint32
	// Shadow returns a value in the shadows of a device, by the key of a filter.InputShadow.
	Shadow func(id, key string) (string, bool)
	// Device returns a device for filters. The result is valid until the next call.
	Device func(dev uint32) filter.Device
	// Cleared is set in an edge agent, which runs no actions. It is called when the condition of an anomaly ends.
	Cleared func(id string)
}

// State has the rules of a shard and their progress for each device.
type State struct {
	noData *NoData // nil in an edge agent

	// Withhold is asked before each action, which does not run if it returns true. It may be nil.
	Withhold func(Withheld) bool

	deps     Deps
	rules    map[string]*installed
	devices  device.Column[perDevice] // grows on demand
	queue    map[uint32][]queued      // by device, oldest first
	nextPoll int64

	// The rest is derived, and not replicated.
	index       *index
	backlogSize int    // readings of all devices
	dirty       bitset // rules that the current message may affect
	moved       []move // by the current message
	ahead       bool   // the current message is dated in the future
	live        evaluator
	sets        []string // see eachSeries
	subject     filter.DeviceAt
	effects     effects
	introducing bool   // see introduce.go
	renumbered  uint64 // counts the calls of RenumberNames
}

// installed is a rule in a shard. An edit replaces Rule and keeps the rest.
type installed struct {
	*Rule
	counters Counters
	number   int   // in index.rules
	slots    []int // of its inputs in index.statics, or -1

	unswept    uint32 // the devices with lower numbers have not been evaluated since the latest edit
	generation uint32 // of the index that brought that edit; not replicated
}

type perDevice struct {
	tracks    []track     // of the rules that are not idle, sorted by name and tags
	exact     []track     // see exact.go; sorted by name
	trends    []ruleTrend // of the forecast rules that select the device, sorted by name
	changes   changeWindows
	histories []history // sorted by rule
	overrides []override
	backlog   *backlog
	plan      *plan
	lead      pace // of the readings from the future since the latest current one
	planned   bool // the latest of them was ignored
	changed   bool // an attribute or shadow has changed since the rules were evaluated
	cache     cache
}

func (d *perDevice) findTrack(r *installed) (int, bool) {
	if len(d.tracks) == 0 {
		return 0, false
	}
	return slices.BinarySearchFunc(d.tracks, r.Name, func(t track, name string) int { return strings.Compare(t.rule.Name, name) })
}

// track is a rule that is not idle for a device.
type track struct {
	progress
	rule      *installed
	received  int64 // receive time of the message that began pending or clearing
	alert     anomalies.RuleAlert
	quiet     bool  // imported history has started it
	stale     bool  // the anomaly was opened by a reading older than staleAfter
	late      bool  // the message that began pending or clearing was such a reading
	monitored bool  // an edge agent has evaluated that message
	skew      int64 // see effects.skew
	pace      pace  // of the readings since a stale opening
	checked   int64 // receive time of the latest step, if the rule uses change()
}

// New returns the component without rules.
func New(deps Deps) *State {
	s := &State{deps: deps, rules: map[string]*installed{}, queue: map[uint32][]queued{}}
	s.reindex()
	return s
}

func (s *State) inAgent() bool { return s.deps.Cleared != nil }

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
	return s.rules[t.rule.Name] != t.rule || !t.rule.describes(t.cause.Sensor) ||
		s.replaysWithoutAlerting() && !slices.Contains(t.rule.condition.Sensors, t.cause.Sensor) ||
		!s.selects(t.rule.Rule, dev) && !s.delegated(dev, t) // an alert can arrive before the attributes
}

// abandon ends a track without an action.
func (s *State) abandon(at device.At, dev uint32, t *track, time int64) {
	if t.phase >= firing {
		s.closeAlert(at, dev, t, time)
	}
	t.phase = idle
}

// update calls change for the tracks of a device, and removes those that become idle.
func (s *State) update(dev uint32, change func(*track)) {
	d := s.devices.At(dev)
	for i := range d.exact {
		if d.exact[i].phase != idle {
			change(&d.exact[i])
		}
	}
	for i := range d.tracks {
		change(&d.tracks[i])
	}
	if d.tracks = slices.DeleteFunc(d.tracks, func(t track) bool { return t.phase == idle }); len(d.tracks) == 0 {
		d.tracks = nil
	}
	s.pruneExact(d)
	d.cache.settled = false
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
		r, err := ParseAny(name, text)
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

// Mute ends the anomalies and cancels the actions of a device that goes out of service.
func (s *State) Mute(at device.At, dev uint32) {
	if dev < s.devices.Len() {
		s.update(dev, func(t *track) { s.abandon(at, dev, t, at.Now) })
	}
	delete(s.queue, dev)
}

// Forget implements device.Forgetter.
func (s *State) Forget(at device.At, id string, _ bool) {
	if dev, ok := s.deps.Devices.Find(id); ok {
		if s.Mute(at, dev); dev < s.devices.Len() {
			s.dropBacklog(s.devices.At(dev))
			s.devices.Clear(dev)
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
	s.takeIntroductions(other, m)
	s.reindex()
	for _, dev := range m.Devices {
		if dev.From >= other.devices.Len() {
			continue
		}
		s.takeDevice(s.of(dev.To), other.devices.Peek(dev.From))
		for _, t := range other.devices.Peek(dev.From).tracks {
			t.rule = s.rules[t.rule.Name]
			s.of(dev.To).tracks = append(s.of(dev.To).tracks, t)
		}
		for _, t := range other.devices.Peek(dev.From).exact {
			if t.rule = s.rules[t.rule.Name]; t.rule.Version == 0 && !t.rule.Health { // otherwise an edit is on its way
				s.of(dev.To).addExact(t)
			}
		}
		for _, t := range other.devices.Peek(dev.From).trends {
			if r := s.rules[t.rule.Name]; r.Text == t.rule.Text { // otherwise an edit is on its way, and the trend starts over
				s.of(dev.To).trends = append(s.of(dev.To).trends, ruleTrend{r, t.trend})
			}
		}
		for _, q := range other.queue[dev.From] {
			s.queue[dev.To] = append(s.queue[dev.To], queued{s.rules[q.rule.Name], q.onClear, q.event})
		}
	}
}
