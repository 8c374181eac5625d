package sites

import (
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/store/lineage"
)

// logOf returns a history whose first leader has reached an index.
func logOf(index uint64) lineage.History {
	h := lineage.History{}.Begin(1, 1, 1, 0)
	h.Extend(1, index)
	return h
}

func electedAt(index uint64) lineage.History { return logOf(index).Begin(2, 2, index+1, 0) }

func TestReceiptNamesTheLatestCheckpointInAllShards(t *testing.T) {
	var rec record
	for n := uint64(1); n <= 100; n++ {
		h := histories{logOf(n), logOf(n)}
		markCheck{mark: []byte{byte(n)}, histories: h, compared: h.positions()}.apply(&rec, int64(n))
	}
	if len(rec.Checkpoints) != checkpointsMax {
		t.Fatalf("%d checkpoints are kept", len(rec.Checkpoints))
	}
	connected := histories{logOf(100), logOf(100)}.positions()
	for name, c := range map[string]struct {
		histories histories
		compared  []byte
		want      edgeproto.Receipt
	}{
		"reconnect":                {histories{logOf(150), logOf(100)}, nil, edgeproto.Receipt{Mark: []byte{100}}},
		"election":                 {histories{logOf(150), electedAt(100)}, nil, edgeproto.Receipt{Mark: []byte{100}, Changed: true}},
		"election while connected": {histories{logOf(150), electedAt(100)}, connected, edgeproto.Receipt{Stored: true}},
		"one shard is behind":      {histories{logOf(150), electedAt(99)}, nil, edgeproto.Receipt{Mark: []byte{99}, Changed: true}},
		"shard recreated":          {histories{logOf(150), lineage.History{}.Begin(3, 1, 1, 0)}, connected, edgeproto.Receipt{Changed: true}},
		"fewer shards":             {histories{logOf(150)}, nil, edgeproto.Receipt{Mark: []byte{100}, Changed: true}},
		"more shards":              {histories{logOf(150), logOf(150), logOf(1)}, nil, edgeproto.Receipt{Mark: []byte{100}, Changed: true}},
		"shard unavailable":        {nil, connected, edgeproto.Receipt{}},
	} {
		after := rec
		got := markCheck{mark: []byte{200}, histories: c.histories, compared: c.compared}.apply(&after, 200)
		stored := after.Checkpoints[len(after.Checkpoints)-1].Time == 200
		if !slices.Equal(got.Mark, c.want.Mark) || got.Changed != c.want.Changed || got.Stored != c.want.Stored || stored != got.Stored {
			t.Errorf("%s: got %+v and stored the mark: %v; want %+v", name, got, stored, c.want)
		}
	}
}
