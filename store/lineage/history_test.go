package lineage

import (
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// lead continues a history with one leadership over the entries first to last.
func lead(h History, nonce, term, first, last uint64) History {
	h = h.Begin(nonce, term, first, 0)
	h.Extend(term, last)
	return h
}

func TestRollbackIsDetectedAlthoughIndexesAndTermsAreReused(t *testing.T) {
	snapshot := lead(nil, 1, 2, 3, 20)
	before := lead(lead(nil, 1, 2, 3, 30), 7, 3, 32, 60) // the first leader continued after the snapshot
	after := lead(snapshot, 8, 3, 32, 100)
	for name, c := range map[string]struct {
		p    Position
		want bool
	}{
		"no timeline":                         {Position{0, 500}, false},
		"before the snapshot":                 {Position{snapshot[0].ID, 20}, false},
		"same timeline, after the snapshot":   {Position{snapshot[0].ID, 21}, true},
		"abandoned timeline":                  {before.Position(), true},
		"open timeline, applied further":      {Position{after.Latest().ID, 105}, false},
		"same entry on top of another parent": {lead(before[:1], 8, 3, 32, 100).Position(), true},
	} {
		if got := after.Diverges(c.p); got != c.want {
			t.Errorf("%s: Diverges(%v) = %v, want %v", name, c.p, got, c.want)
		}
	}
	if fork, ok := after.Fork(before); fork != 20 || !ok {
		t.Errorf("fork at %d (%v), want 20", fork, ok)
	}
	if _, ok := after.Fork(lead(nil, 9, 2, 3, 20)); ok {
		t.Error("two clusters share a timeline")
	}
}

func TestEntriesOfALaterTermDoNotExtendATimeline(t *testing.T) {
	h := lead(nil, 1, 2, 3, 20)
	h.Extend(3, 25)
	if again := h.Begin(5, 2, 30, 0); len(again) != 1 || again[0].Last != 20 {
		t.Errorf("got %v, want one timeline that ends at 20", again)
	}
}

func TestHistoryIsBoundedAndSurvivesEncoding(t *testing.T) {
	var h History
	var first Position
	for term := range uint64(TimelinesMax + 10) {
		if h = lead(h, term, term+1, 10*term+1, 10*term+9); term == 0 {
			first = h.Position()
		}
	}
	if len(h) != TimelinesMax {
		t.Fatalf("%d timelines, want %d", len(h), TimelinesMax)
	}
	if h.Diverges(first) || !h.Diverges(Position{first.Timeline, h[0].First}) {
		t.Error("a timeline that is no longer listed must be judged by its index")
	}
	r := wire.NewReader(h.Append(nil))
	if back := Read(r); r.Err() != nil || !slices.Equal(back, h) {
		t.Errorf("decoded %v, %v", back, r.Err())
	}
}
