package attributes

import (
	"bytes"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// recordUnpacked is recordChange without its shortcuts.
func recordUnpacked(s *State, l *list, a, old *attribute, time int64) {
	name := s.devices.Name(a.key)
	if a.churn == churnMax {
		s.keep(l, timeline{name, originUnknown, []run{{from: max(a.since, time), value: a.value}}}, historyBytesMax)
		return
	}
	t := l.timeline(name, old)
	t.final().last = max(t.final().last, min(old.time, time))
	t.insert(time, a.value)
	t.end(time, a.value)
	s.keep(l, t, historyBytesMax)
}

func TestShortcutsRecordTheSameHistoryAndCharge(t *testing.T) {
	var states [2]*State
	var lists [2]list
	for i := range states {
		states[i] = New(device.NewRegistry())
		lists[i].of = []attribute{{key: states[i].devices.Number("a"), value: "x"}, {key: states[i].devices.Number("b"), value: "x"}}
	}
	rnd := rand.New(rand.NewPCG(1, 2))
	for now := int64(100); now < 50_000; now += 10 {
		k, time := rnd.IntN(2), now-rnd.Int64N(25)
		old := lists[0].of[k]
		to := old
		to.value = string(rune('x' + (int(old.value[0]-'x')+1+rnd.IntN(2))%3))
		to.time = time + rnd.Int64N(25)
		to.churn = []churn{0, 0, churnMax}[rnd.IntN(3)]
		lists[0].of[k], lists[1].of[k] = to, to
		states[0].recordChange(&lists[0], &lists[0].of[k], &old, &block.Entry{Time: time, Received: time})
		recordUnpacked(states[1], &lists[1], &lists[1].of[k], &old, time)
		if !reflect.DeepEqual(lists[0], lists[1]) || states[0].devices.Budget.Charged != states[1].devices.Budget.Charged {
			t.Fatalf("%+v at %d gives %+v, want %+v and an equal charge", to, time, lists[0], lists[1])
		}
	}
}

func TestChangesLeaveViewsAndQueriedValuesAlone(t *testing.T) {
	s := New(device.NewRegistry())
	dev, time := s.devices.Add("d", 1), int64(clockUnset)
	report := func(values ...string) {
		for _, value := range values {
			time += volatileMicros
			b := &block.Block{Keys: []string{"site"}, Values: []string{value}, Attributes: make([]block.Attribute, 1)}
			e := &block.Entry{Time: time, Received: time, Attributes: block.Range{To: 1}}
			s.Begin(b)
			s.Observe(device.At{Level: feature.Safeguards}, dev, e, b, func(uint32) {})
		}
	}
	report("a", "b", "c", "c")
	var queried []string
	value := make([]string, 1)
	for range s.History(dev, []string{"site"}, value) {
		queried = append(queried, value[0])
	}
	report("d")
	if want := []string{"", "a", "b", "c"}; !slices.Equal(queried, want) {
		t.Errorf("the queried values have become %q, want %q", queried, want)
	}
	view := s.lists.View()
	want := slices.Clone(view.At(dev).past)
	report("e")
	if got := view.At(dev).past; !bytes.Equal(got, want) {
		t.Errorf("the history of the view has become %x, want %x", got, want)
	}
}
