package model

import (
	"slices"
	"strings"
	"testing"
)

func TestModelPermitsOnlyLegitimateOutcomes(t *testing.T) {
	k := readingKey(readingKind, "d0", 1, "v", 1)
	write := func(m *model) { m.begin(k, present); m.acknowledge(k, present) }
	copyOf := func(m *model, during func()) *checkpoint {
		c, _ := m.checkpoint(func() error { during(); return nil })
		return c
	}
	idle := func() {}
	for _, tc := range []struct {
		name    string
		history func(*model)
		want    []int // permitted numbers of rows
	}{
		{"never written", func(*model) {}, []int{0}},
		{"acknowledged", write, []int{1}},
		{"unanswered", func(m *model) { m.begin(k, present) }, []int{0, 1}},
		{"deleted", func(m *model) { write(m); m.deleteDevice("d0") }, []int{0}},
		{"before the copy", func(m *model) { write(m); m.rewind(copyOf(m, idle), observed{}) }, []int{1}},
		{"during the copy", func(m *model) { m.rewind(copyOf(m, func() { write(m) }), observed{}) }, []int{0, 1}},
		{"after the copy", func(m *model) { c := copyOf(m, idle); write(m); m.rewind(c, observed{}) }, []int{0}},
		{"after the copy, in the database", func(m *model) { c := copyOf(m, idle); write(m); m.rewind(c, observed{k: present}) }, []int{1}},
		{"deleted before the copy, in the database", func(m *model) {
			write(m)
			m.deleteDevice("d0")
			m.rewind(copyOf(m, idle), observed{k: present})
		}, []int{0}},
		{"fail-over without an alarm", func(m *model) { write(m); m.failOver(observed{}) }, []int{1}},
		{"fail-over with an alarm", func(m *model) { write(m); m.failOver(observed{}); m.reportLoss() }, []int{0, 1}},
		{"alarm about other rows", func(m *model) {
			m.begin(key{kind: ackKind}, present)
			write(m)
			m.failOver(observed{k: present})
			m.reportLoss()
		}, []int{1}},
		{"written after the fail-over", func(m *model) { m.failOver(observed{}); write(m); m.reportLoss() }, []int{1}},
	} {
		var got []int
		for rows := range 3 {
			m, items := newModel(), observed{}
			tc.history(m)
			for range rows {
				items.add(k, present)
			}
			if len(m.compare([]view{{readingKind, "SQL", items}})) == 0 {
				got = append(got, rows)
			}
		}
		if !slices.Equal(got, tc.want) {
			t.Errorf("%s: the model permits %v rows, want %v", tc.name, got, tc.want)
		}
	}
}

func TestDeletedMeterMayBeAbsentOnlyIfItsRowIsLost(t *testing.T) {
	k := key{departedKind, "", "1"}
	other := readingKey(readingKind, "d0", 1, "v", 1)
	for _, tc := range []struct {
		name           string
		copied, latest observed // the rows at the fail-over and at the check
		permitted      bool
	}{
		{"lost", observed{}, observed{}, true},
		{"in the copy", observed{k: present}, observed{k: present}, false},
		{"refilled", observed{}, observed{k: present}, false},
	} {
		m := newModel()
		m.acknowledge(k, present)
		m.acknowledge(other, present)
		m.failOver(tc.copied)
		m.reportLoss()
		m.refilled(tc.latest)
		diffs := m.compare([]view{{departedKind, "API", observed{}}})
		if permitted := len(diffs) == 0; permitted != tc.permitted {
			t.Errorf("%s: absence is permitted: %t, want %t", tc.name, permitted, tc.permitted)
		}
	}
}

func TestViewsMustAgreeOnAnUnansweredWrite(t *testing.T) {
	m, k := newModel(), readingKey(readingKind, "d0", 1, "v", 1)
	m.begin(k, present)
	diffs := m.compare([]view{{readingKind, "SQL", observed{k: present}}, {readingKind, "API", observed{}}})
	if want := "1 x reading (API): got absent, want present"; !strings.Contains(Differences(diffs).Error(), want) {
		t.Errorf("got %v, want %q", diffs, want)
	}
}

func TestPlanTextRoundTrips(t *testing.T) {
	const text = "postgres previous seed=7 nodes=3 shards=2 backup upgrade resize:4 draw=3"
	if p, err := ParsePlan(text); err != nil || p.String() != text {
		t.Errorf("got %q, %v", p, err)
	}
	for _, invalid := range []string{"explode", "resize:x", "nodes=-1"} {
		if _, err := ParsePlan(invalid); err == nil {
			t.Errorf("%q is accepted", invalid)
		}
	}
}
