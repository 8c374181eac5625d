package postgres

import (
	"errors"
	"testing"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/lineage"
)

func TestFencedWriteOfAFormerLeaderIsNoOutage(t *testing.T) {
	t.Parallel()
	url := plainServer(t).Database(t)
	former, next := open(t, config(url)), open(t, config(url))
	history := lineage.History{{ID: 11, Term: 1, First: 1, Last: 5}, {ID: 12, Term: 2, First: 6, Last: 6}}
	for i, db := range []*DB{former, next} {
		log := lineage.Log{History: history[:i+1], Term: history[i].Term}
		if _, err := db.Claim(t.Context(), 1, log, func() error { return nil }); err != nil {
			t.Fatal(err)
		}
	}
	if err := former.Write(t.Context(), fleet(1, 0, 3, 2, 2, t0)); !errors.Is(err, store.ErrUnclaimed) {
		t.Fatalf("the former leader's write returned %v, want %v", err, store.ErrUnclaimed)
	}
	if err := former.Health(); err != nil {
		t.Errorf("the database counts as down: %v", err)
	}
}
