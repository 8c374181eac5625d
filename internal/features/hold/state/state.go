package state

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/google/btree"

	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	commandstate "github.com/sluice-iot/sluice/internal/features/commands/state"
	jobstate "github.com/sluice-iot/sluice/internal/features/jobs/state"
	shadowstate "github.com/sluice-iot/sluice/internal/features/shadows/state"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/session"
)

// Component is the number of State in a shard.
const Component device.Kind = 57

const (
	opHold    = 'h'
	opRelease = 'r'

	// One entry releases at most stepItems, and stops once it has sent stepBytes. A replica keeps 8 MiB of notices.
	stepItems = 256
	stepBytes = 512 << 10

	treeDegree = 16
)

// phase is stored in snapshots.
type phase byte

const (
	ended phase = iota
	holding
	releasingKept
	announcingJobs
	announcingShadows
)

// Deps are the components of the same shard.
type Deps struct {
	Commands *commandstate.State
	Jobs     *jobstate.State
	Sessions *session.Component
	Shadows  *shadowstate.State
	Rules    *rules.State
	// IsDevice reports whether a client ID is that of a known device.
	IsDevice func(id string) bool
}

// State is the hold of one shard.
type State struct {
	deps Deps

	since  int64
	phase  phase
	cursor string   // the last device or shadow that a release has announced
	rules  []string // sorted IDs of the rules whose actions wait; never changed in place

	messages []session.Withheld // never changed in place
	retained *btree.BTreeG[string]
	actions  *btree.BTreeG[rules.Withheld]
}

// New returns the component before the first hold, and makes the others follow it.
func New(deps Deps) *State {
	s := &State{deps: deps, retained: btree.NewOrderedG[string](treeDegree)}
	s.actions = btree.NewG(treeDegree, func(a, b rules.Withheld) bool {
		return cmp.Or(strings.Compare(a.Device, b.Device), strings.Compare(a.Rule, b.Rule)) < 0
	})
	deps.Jobs.WithheldBefore = s.before
	deps.Shadows.WithheldBefore = s.before
	deps.Sessions.OnRetain = func(topic string) { s.retained.Delete(topic) }
	deps.Rules.Withhold = s.withholdAction
	return s
}

func (s *State) before() int64 {
	if s.phase != holding {
		return 0
	}
	return s.since
}

// withholdAction keeps only the latest action of a rule for a device, which leaves the device in the right state.
func (s *State) withholdAction(action rules.Withheld) bool {
	if _, old := slices.BinarySearch(s.rules, action.Rule); old {
		s.actions.ReplaceOrInsert(action)
		return true
	}
	s.actions.Delete(action)
	return false
}

// Request returns the next request that brings the shard in line with a record, or nil.
func (s *State) Request(r Record) []byte {
	head := device.Request(Component, feature.Version12)
	switch {
	case r.Resumed && s.phase != ended:
		return wire.AppendBool(append(head, opRelease), r.Discard)
	case r.Before() != 0 && r.Since != s.since:
		return wire.AppendInt(append(head, opHold), r.Since)
	}
	return nil
}

// Apply implements device.Component.
func (s *State) Apply(at device.At, request []byte) ([]byte, error) {
	in := wire.NewReader(request)
	switch in.Byte() {
	case opHold:
		if since := in.Int(); in.Err() == nil && since > 0 {
			s.Begin(at.Now, since)
			return nil, nil
		}
	case opRelease:
		if discard := in.Bool(); in.Err() == nil {
			s.release(at, discard)
			return nil, nil
		}
	}
	return nil, fmt.Errorf("decode hold request: %w", device.ErrInvalid)
}

// Begin withholds what is older than since. It publishes nothing, so a restore can call it outside the log.
func (s *State) Begin(now, since int64) {
	if since == s.since {
		return
	}
	s.since = since
	s.phase = holding
	s.cursor = ""
	s.rules = s.deps.Rules.ActingRules()
	s.deps.Commands.EndBefore(now, since)
	s.messages = slices.Concat(s.messages, s.deps.Sessions.Withhold(since, s.deps.IsDevice))
	for _, topic := range s.deps.Sessions.RetainedForDevices(now) {
		s.retained.ReplaceOrInsert(topic)
	}
}

// release takes one step. Devices are told of their jobs and shadows, because they may have asked during the hold.
func (s *State) release(at device.At, discard bool) {
	switch s.phase {
	case holding, releasingKept:
		s.phase = releasingKept
		s.rules = nil
		if discard {
			s.messages = nil
			s.actions.Clear(false)
		}
		if s.releaseKept(at) {
			s.phase = announcingJobs
		}
	case announcingJobs:
		if s.cursor = s.deps.Jobs.Announce(at, s.since, s.cursor); s.cursor == "" {
			s.phase = announcingShadows
		}
	case announcingShadows:
		if s.cursor = s.deps.Shadows.Announce(at, s.since, s.cursor); s.cursor == "" {
			s.phase = ended
		}
	}
}

// releaseKept reports whether nothing is left.
func (s *State) releaseKept(at device.At) bool {
	for items, bytes := 0, 0; items < stepItems && bytes < stepBytes; items++ {
		if len(s.messages) > 0 {
			bytes += s.messages[0].Message.Bytes()
			s.deps.Sessions.Release(at.Now, &s.messages[0])
			s.messages = s.messages[1:]
		} else if topic, ok := s.retained.DeleteMin(); ok {
			bytes += s.deps.Sessions.Republish(at, topic)
		} else if action, ok := s.actions.DeleteMin(); ok {
			s.deps.Rules.Requeue(action)
		} else {
			s.messages = nil
			return true
		}
	}
	return false
}

// Due implements device.Component. Only an operator ends a hold.
func (*State) Due(int64, int64) bool { return false }

// Tick implements device.Component.
func (*State) Tick(device.At, int64) {}

// Empty implements device.Sparse.
func (s *State) Empty() bool { return s.since == 0 }

// Forget implements device.Forgetter.
func (s *State) Forget(_ device.At, id string, _ bool) {
	isFor := func(m session.Withheld) bool { return m.Client == id }
	if slices.ContainsFunc(s.messages, isFor) {
		s.messages = slices.DeleteFunc(slices.Clone(s.messages), isFor)
	}
	for _, rule := range s.rules {
		s.actions.Delete(rules.Withheld{Device: id, Rule: rule})
	}
}

// Take implements device.Taker. A release that was under way begins again, which can repeat notices.
func (s *State) Take(from device.Component, m *device.Move) {
	other := from.(*State)
	theirs := min(other.phase, releasingKept)
	if other.since > s.since {
		s.since = other.since
		s.phase = theirs
	} else if other.since == s.since {
		s.phase = max(s.phase, theirs)
	}
	s.rules = slices.Compact(slices.Sorted(slices.Values(slices.Concat(s.rules, other.rules))))
	for _, message := range other.messages {
		if m.Has(message.Client) {
			s.messages = append(s.messages, message)
		}
	}
	for _, topic := range all(other.retained) {
		if m.Has(session.HomeOf(topic)) {
			s.retained.ReplaceOrInsert(topic)
		}
	}
	for _, action := range all(other.actions) {
		if m.Has(action.Device) {
			s.actions.ReplaceOrInsert(action)
		}
	}
}

func all[T any](tree *btree.BTreeG[T]) []T {
	list := make([]T, 0, tree.Len())
	tree.Ascend(func(item T) bool {
		list = append(list, item)
		return true
	})
	return list
}
