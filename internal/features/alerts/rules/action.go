package rules

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	commandstate "github.com/sluice-iot/sluice/internal/features/commands/state"
	shadowstate "github.com/sluice-iot/sluice/internal/features/shadows/state"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device"
)

const (
	// queuedMax bounds the actions that wait for one device. A rule that flaps faster than they run loses the oldest, so the device
	// still ends in the right state.
	queuedMax = 64
	// actionsPerTick keeps one entry to a few milliseconds. The leader ticks four times a second.
	actionsPerTick = 512
	// inOrderMax actions of a device run within a second, so they keep their order whatever their severity.
	inOrderMax = 4
	// legacyStaleAfter is the default timeout of a command.
	legacyStaleAfter = 60 * minute
)

// staleAfter is the age at receipt from which a reading is a backlog, and causes no action.
func (s *State) staleAfter() int64 {
	if s.replaysWithoutAlerting() {
		return legacyStaleAfter
	}
	return 10 * minute
}

// Action sends a command, sets the desired state of a shadow, or both.
type Action struct {
	Command string          `json:"command,omitempty"`
	Payload json.RawMessage `json:"payload,omitempty"`
	Timeout time.Duration   `json:"timeout_ns,omitempty"`
	// TimeoutChosen tells a requested hour from the default with which releases up to 1.3 saved a write to a machine.
	TimeoutChosen bool `json:"timeout_chosen,omitempty"`

	Desired json.RawMessage `json:"desired,omitempty"`
	Shadow  string          `json:"shadow,omitempty"`
	// ShadowBytesMax is the size limit of the node that saved the rule. Replicas cannot use their own, which might differ.
	ShadowBytesMax int `json:"shadow_bytes_max,omitempty"`
}

// EffectiveTimeout returns the time after which the command expires.
func (a *Action) EffectiveTimeout() time.Duration {
	if a.Timeout == commandstate.TimeoutDefault && !a.TimeoutChosen {
		return commandstate.DefaultTimeout(a.Payload)
	}
	return a.Timeout
}

func (s *State) timeoutOf(a *Action) time.Duration {
	if s.below(feature.Version14) {
		return a.Timeout
	}
	return a.EffectiveTimeout()
}

// check accepts nil, which is no action.
func (a *Action) check() error {
	switch {
	case a == nil:
		return nil
	case a.Command == "" && (len(a.Payload) > 0 || a.Timeout != 0):
		return errors.New("payload and timeout require a command")
	case len(a.Desired) == 0 && a.Shadow != "":
		return errors.New("shadow requires desired")
	case a.Command == "" && len(a.Desired) == 0:
		return errors.New("the action is empty: specify command or desired")
	case a.Command != "" && !commandstate.ValidName(a.Command):
		return fmt.Errorf("invalid command name %.80q: use %s", a.Command, commandstate.NameRule)
	case a.Command != "" && (a.Timeout < time.Second || a.Timeout > commandstate.TimeoutMax):
		return fmt.Errorf("timeout is %v: must be 1s to 30 days", a.Timeout)
	case len(a.Desired) == 0:
		return nil
	case !json.Valid(a.Desired) || bytes.TrimSpace(a.Desired)[0] != '{':
		return errors.New("desired must be a JSON object")
	}
	if err := a.desired("").Check(); err != nil {
		return fmt.Errorf("desired: %w", err)
	}
	return nil
}

func (a *Action) desired(rule string) *shadowstate.Desired {
	return &shadowstate.Desired{Name: a.Shadow, State: a.Desired, Writer: "rule " + rule, BytesMax: a.ShadowBytesMax}
}

// command has an id in the form of a UUID, which devices built for AWS expect. It depends only on the event.
func (a *Action) command(at device.At, id string, q queued) *commandstate.Spec {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %s %d %t", id, q.rule.ID(), q.event, q.onClear))
	if q.event == 0 {
		sum = sha256.Sum256(fmt.Appendf(nil, "%s %d %d", id, at.Serial(), at.Now))
	}
	spec := &commandstate.Spec{
		ID:   fmt.Sprintf("%x-%x-%x-%x-%x", sum[:4], sum[4:6], sum[6:8], sum[8:10], sum[10:16]),
		Name: a.Command, ContentType: "application/json", Payload: a.Payload,
	}
	if len(a.Payload) == 0 { // as in the API: a client of MQTT 3.1.1 sees no name otherwise
		spec.Payload = fmt.Appendf(nil, `{"name":%q}`, a.Command)
	}
	return spec
}

// queued is an action that waits for the next tick.
type queued struct {
	rule    *installed
	onClear bool
	event   int64 // the time that identifies the event
}

func (q queued) action() *Action {
	if q.onClear {
		return q.rule.OnClear
	}
	return q.rule.OnOpen
}

// enqueue queues an action, if the rule has one.
func (s *State) enqueue(at device.At, dev uint32, q queued, stale bool) {
	if q.action() == nil || s.inAgent() {
		return
	}
	if stale {
		s.failed(at, dev, q, fmt.Errorf("skipped, because the reading arrived more than %v late", time.Duration(s.staleAfter())*time.Microsecond))
		return
	}
	if s.replaysWithoutAlerting() {
		q.event = 0
	} else {
		q.event = s.devices.At(dev).history(q.rule).eventTime(q.event, q.onClear)
	}
	list := s.queue[dev]
	list = append(list, q)
	if len(list) > queuedMax {
		i := s.expendable(list)
		s.failed(at, dev, list[i], fmt.Errorf("skipped, because %d newer actions are waiting", queuedMax))
		list = slices.Delete(list, i, i+1)
	}
	s.queue[dev] = list
}

func lessSevere(a, b queued) int { return cmp.Compare(a.rule.Severity, b.rule.Severity) }

// expendable returns the oldest action of the lowest severity, preferably among those that a later one of their rule supersedes.
func (s *State) expendable(list []queued) int {
	if s.replaysWithoutAlerting() {
		return 0
	}
	best := -1
	for i, q := range list {
		superseded := slices.ContainsFunc(list[i+1:], func(later queued) bool { return later.rule == q.rule })
		if superseded && (best < 0 || lessSevere(q, list[best]) < 0) {
			best = i
		}
	}
	if best < 0 {
		return slices.Index(list, slices.MinFunc(list, lessSevere))
	}
	return best
}

// dequeue returns the next action of a device.
func (s *State) dequeue(dev uint32) queued {
	list, i := s.queue[dev], 0
	if len(list) > inOrderMax && !s.replaysWithoutAlerting() {
		i = slices.Index(list, slices.MaxFunc(list, lessSevere))
	}
	q := list[i]
	s.setQueue(dev, slices.Delete(list, i, i+1))
	return q
}

func (s *State) failed(at device.At, dev uint32, q queued, err error) {
	c := &q.rule.counters
	c.ActionsFailed++
	c.Error, c.ErrorTime = s.id(dev)+": "+err.Error(), at.Now
}

// FailedActions returns the counters of the rules with an action that has failed after a time, by name.
func (s *State) FailedActions(after int64) map[string]Counters {
	failed := map[string]Counters{}
	for _, r := range s.index.rules {
		if r.counters.Error != "" && r.counters.ErrorTime > after {
			failed[r.Name] = r.counters
		}
	}
	return failed
}

// runActions executes one action of each device, by severity. Among equals it starts at another device each time, so that none starves.
func (s *State) runActions(at device.At) {
	devices := slices.Sorted(maps.Keys(s.queue))
	order := make([]urgent, len(devices))
	for i := range order {
		dev := devices[(at.Index*actionsPerTick+uint64(i))%uint64(len(devices))]
		order[i] = urgent{dev, slices.MaxFunc(s.queue[dev], lessSevere).rule.Severity}
	}
	s.sortUrgent(order)
	for _, next := range order[:min(len(order), actionsPerTick)] {
		dev, q := next.dev, s.dequeue(next.dev)
		a := q.action()
		if a == nil || s.withholds(dev, q) { // an edit may have removed the action
			continue
		}
		if s.misreads(at, dev, q) {
			s.failed(at, dev, q, errUnconverted)
			continue
		}
		if err := s.reinterpreted(dev, q.rule.Rule); err != nil {
			s.failed(at, dev, q, err)
			continue
		}
		if a.Command != "" {
			s.count(at, dev, q, s.deps.Commands.Create(at, a.command(at, s.id(dev), q), s.id(dev), s.timeoutOf(a)))
		}
		if len(a.Desired) > 0 {
			s.count(at, dev, q, s.deps.Shadows.SetDesired(at, s.id(dev), a.desired(q.rule.Name)))
		}
	}
}

func (s *State) count(at device.At, dev uint32, q queued, err error) {
	if err != nil {
		s.failed(at, dev, q, err)
	} else {
		q.rule.counters.Actions++
	}
}

func (s *State) setQueue(dev uint32, list []queued) {
	if s.queue[dev] = list; len(list) == 0 {
		delete(s.queue, dev)
	}
}
