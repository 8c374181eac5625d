package shard

import (
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/telemetry"
)

type endsHeard struct {
	nobody
	indexes []uint64
}

func (e *endsHeard) NoticesEnded(_ telemetry.ShardID, index uint64) {
	e.indexes = append(e.indexes, index)
}

func TestALeaderTellsOnceATermWhichNoticesAreOfThePast(t *testing.T) {
	heard := &endsHeard{}
	s := &Shard{sessions: heard, replayTo: 10}
	s.endNotices(2)
	s.snapIndex.Store(30)
	s.endNotices(2)
	s.endNotices(4)
	if !slices.Equal(heard.indexes, []uint64{10, 30}) {
		t.Errorf("told %v, want what was replayed, and in the next term what is in the snapshot", heard.indexes)
	}
}
