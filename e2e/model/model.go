package model

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
)

// key identifies one item of state.
type key struct {
	kind   string
	device string // deleting this device deletes the item; "" for none
	name   string
}

func (k key) String() string {
	return strings.Join(strings.Fields(k.kind+" "+k.device+" "+k.name), " ")
}

// Values with a special meaning. An item without a value of its own, such as a reading, is present.
const (
	absent  = "absent"
	deleted = "deleted" // absent, and sending it again must not bring it back
	present = "present"
)

// values are the permitted values of a key. They are shared between states and never modified.
type values []string

func (v values) with(value string) values {
	if slices.Contains(v, value) {
		return v
	}
	return append(slices.Clip(v), value)
}

func (v values) is(value string) bool { return len(v) == 1 && v[0] == value }

func (v values) permitAbsence() bool {
	return slices.Contains(v, absent) || slices.Contains(v, deleted)
}

// state has the permitted values of all keys.
type state map[key]values

func (s state) get(k key) values {
	if v, ok := s[k]; ok {
		return v
	}
	return values{absent}
}

// observed is the content of one view of the cluster. A key that was seen twice has both values, which no state permits.
type observed map[key]string

func (o observed) add(k key, value string) {
	if earlier, ok := o[k]; ok {
		value = earlier + " and " + value
	}
	o[k] = value
}

// checkpoint is the state in a copy of the cluster. Writes that overlap with the copying may be in it or not.
type checkpoint struct{ state state }

// model is the expected state of the cluster. It is safe for concurrent use.
type model struct {
	mu      sync.Mutex
	now     state       // has every key that was ever written
	copying *checkpoint // nil unless a copy is being made
	// removed keys were deleted or given up at some time, so the database may lack them whatever a checkpoint says.
	removed map[key]bool
	// corrected keys were deleted by range, which does not prevent sending them again.
	corrected map[key]bool
	// atRisk keys were missing from the database after a fail-over; they may be lost once lossReported is set.
	atRisk       map[key]bool
	lossReported bool
	lost         map[string]int // acknowledged items that were lost legitimately, by kind
}

func newModel() *model {
	return &model{now: state{}, removed: map[key]bool{}, corrected: map[key]bool{}, atRisk: map[key]bool{}, lost: map[string]int{}}
}

// begin records that a write is about to be sent.
func (m *model) begin(k key, value string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.now[k] = m.now.get(k).with(value)
	if m.copying != nil {
		m.copying.state[k] = m.copying.state.get(k).with(value)
	}
}

// acknowledge records that a write has succeeded.
func (m *model) acknowledge(k key, value string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.now[k] = values{value}
}

// keys returns the sorted keys of a kind that certainly have the value.
func (m *model) keys(kind, value string) []key {
	m.mu.Lock()
	defer m.mu.Unlock()
	var out []key
	for k, v := range m.now {
		if k.kind == kind && v.is(value) {
			out = append(out, k)
		}
	}
	return sorted(out)
}

// resendable returns the sorted keys of a kind for which the result of sending them again is defined.
func (m *model) resendable(kind string) (kept, gone []key) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for k, v := range m.now {
		switch {
		case k.kind != kind, m.corrected[k]:
		case v.is(deleted):
			gone = append(gone, k)
		case !m.removed[k] && !m.atRisk[k]:
			kept = append(kept, k)
		}
	}
	return sorted(kept), sorted(gone)
}

func sorted(keys []key) []key {
	slices.SortFunc(keys, func(a, b key) int {
		if c := strings.Compare(a.name, b.name); c != 0 {
			return c
		}
		return strings.Compare(a.device, b.device)
	})
	return keys
}

// deleteDevice records the deletion of a device with its data.
func (m *model) deleteDevice(device string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for k, v := range m.now {
		if k.device != device {
			continue
		}
		if !v.is(deleted) && (v.permitAbsence() || m.atRisk[k]) {
			m.now[k] = values{absent} // the cluster cannot recognise an item that it may never have had
		} else {
			m.now[k] = values{deleted}
		}
		m.removed[k] = true
	}
}

// checkpoint returns the state in the copy that create makes.
func (m *model) checkpoint(create func() error) (*checkpoint, error) {
	m.mu.Lock()
	c := &checkpoint{state: maps.Clone(m.now)}
	m.copying = c
	m.mu.Unlock()
	err := create()
	m.mu.Lock()
	m.copying = nil
	m.mu.Unlock()
	return c, err
}

// rewind returns to a checkpoint while the database keeps its rows, which are nil without one. It returns the number of
// acknowledged items that are certainly lost, and whether the database has rows that the checkpoint lacks.
func (m *model) rewind(to *checkpoint, rows observed) (lost int, databaseAhead bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for k, before := range m.now {
		after := to.state.get(k)
		_, stored := rows[k]
		switch {
		case after.is(deleted):
		case stored:
			databaseAhead = databaseAhead || after.is(absent) && !m.removed[k]
			after = values{present}
		}
		if rows != nil && m.removed[k] && !after.is(deleted) && hasTable(k) {
			after = after.with(absent)
		}
		if len(before) == 1 && !before.permitAbsence() && !slices.Contains(after, before[0]) {
			m.lost[k.kind]++
			lost++
		}
		m.now[k] = after
	}
	return lost, databaseAhead
}

// failOver records that the database has only these rows, and that the logs may lack the others.
func (m *model) failOver(rows observed) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for k := range m.now {
		if _, stored := rows[k]; !stored && hasTable(k) {
			m.atRisk[k] = true
		}
	}
}

// refilled records that the database has these rows, so an alarm does not excuse their items.
func (m *model) refilled(rows observed) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for k := range rows {
		delete(m.atRisk, k)
	}
}

// reportLoss records an alarm about lost rows.
func (m *model) reportLoss() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.lossReported = len(m.atRisk) > 0
}

// view is the content of one kind, read in one way.
type view struct {
	kind, source string
	items        observed
}

// compare returns the differences between the views and the model. Views of one kind must also agree with each other. If there
// is no difference, the observed values become the only permitted ones.
func (m *model) compare(views []view) []Difference {
	m.mu.Lock()
	defer m.mu.Unlock()
	var diffs []Difference
	settled := state{}
	for _, v := range views {
		for k, got := range v.items {
			if _, known := m.now[k]; !known {
				diffs = append(diffs, Difference{v.kind, v.source, k.String(), got, absent})
			}
		}
		for k, want := range m.now {
			if k.kind != v.kind {
				continue
			}
			if earlier, ok := settled[k]; ok {
				want = earlier
			} else if m.atRisk[k] && m.lossReported && !want.permitAbsence() {
				want = want.with(absent)
			}
			got, ok := v.items[k]
			if !ok {
				got = absent
			}
			switch {
			case !slices.Contains(want, got) && (ok || !want.permitAbsence()):
				diffs = append(diffs, Difference{v.kind, v.source, k.String(), got, strings.Join(want, " or ")})
			case k.kind == anomalyKind && (m.removed[k] || m.atRisk[k]): // a shard may still list an alert whose row is gone
				settled[k] = want
			case len(want) > 1:
				settled[k] = values{got}
			}
		}
	}
	if len(diffs) == 0 {
		m.settle(settled)
	}
	return diffs
}

func (m *model) settle(settled state) {
	for k, v := range settled {
		if m.atRisk[k] && slices.Contains(v, absent) {
			m.removed[k] = true
			if m.now[k].is(present) {
				m.lost[k.kind]++
			}
		}
		m.now[k] = v
	}
	clear(m.atRisk)
	m.lossReported = false
}

// Difference is an item whose value the model does not permit.
type Difference struct {
	Kind, Source, Item string
	Got, Want          string
}

// Differences is the error of a failed comparison.
type Differences []Difference

// Error groups the differences, with a few examples of each group.
func (d Differences) Error() string {
	const examples = 3
	groups := map[string][]string{}
	for _, x := range d {
		title := fmt.Sprintf("%s (%s): got %s, want %s", x.Kind, x.Source, x.Got, x.Want)
		groups[title] = append(groups[title], x.Item)
	}
	var b strings.Builder
	b.WriteString("the cluster differs from the model:")
	for _, title := range slices.Sorted(maps.Keys(groups)) {
		items := groups[title]
		slices.Sort(items)
		fmt.Fprintf(&b, "\n  %d x %s: %s", len(items), title, strings.Join(items[:min(examples, len(items))], "; "))
	}
	return b.String()
}
