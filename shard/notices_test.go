package shard

import (
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/feature"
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
	heard, level := &endsHeard{}, uint32(feature.Management-1)
	s := &Shard{sessions: heard, replayTo: 10, feature: func() uint32 { return level }}
	if s.endNotices(2); len(heard.indexes) > 0 {
		t.Fatal("told to nodes that cannot read it")
	}
	level++
	s.endNotices(2)
	s.snapIndex.Store(30)
	s.endNotices(2)
	s.endNotices(4)
	if !slices.Equal(heard.indexes, []uint64{10, 30}) {
		t.Errorf("told %v, want what was replayed, and in the next term what is in the snapshot", heard.indexes)
	}
}
