package query

import (
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/features/components"
	"github.com/sluice-iot/sluice/internal/testing/blocktest"
	"github.com/sluice-iot/sluice/shard/internal/machinetest"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

func TestReadCountsEveryRowOnceWhileItMovesToTheStore(t *testing.T) {
	m := machinetest.New(machine.Config{Shard: 3, Detector: anomaly.New(anomaly.DefaultParams()), Features: components.New})
	for i := range 10 {
		h := block.Header{Origin: "n0.00000001", Epoch: 1, Seq: uint64(i + 1), Shard: 3}
		data := blocktest.Encode(t, h, blocktest.Message("d1", blocktest.Epoch+int64(i), float64(i)))
		m.Apply([]machine.Entry{{Index: uint64(i + 1), Term: 1, Data: data}}, make([]any, 1))
	}
	r, q, blocks := New(3, m, nil, nil), blocktest.All("d1"), m.Unflushed().Blocks
	all, _, err := r.pending(blocks, telemetry.Watermarks{}, q, 0)
	if err != nil || len(all) != 10 {
		t.Fatalf("%d points, err %v", len(all), err)
	}
	for split := range 11 {
		for overlap := range 3 { // the database may be ahead of the log
			fresh, _, err := r.pending(blocks, telemetry.Watermarks{To: [telemetry.Lanes]uint64{uint64(max(0, split-overlap))}}, q, 0)
			if err != nil {
				t.Fatal(err)
			}
			if got := merge(slices.Clone(all[:split]), fresh, &store.Query{Limit: 1000}); !slices.Equal(got, all) {
				t.Fatalf("split at %d, overlap %d: %d points, want 10 in order", split, overlap, len(got))
			}
			if got := merge(slices.Clone(all[:split]), fresh, &store.Query{Limit: 4}); !slices.Equal(got, all[:4]) {
				t.Fatalf("split at %d, limit 4: %d points", split, len(got))
			}
		}
	}
}

func TestADeviceThatFewBlocksNameIsFoundInAllOfThem(t *testing.T) {
	m := machinetest.New(machine.Config{Shard: 3, Detector: anomaly.New(anomaly.DefaultParams()), Features: components.New})
	var want []float64
	for i, c := range "oododdooodo" {
		if c == 'd' {
			want = append(want, float64(i))
		}
		h := block.Header{Origin: "n0.00000001", Epoch: 1, Seq: uint64(i + 1), Shard: 3}
		data := blocktest.Encode(t, h, blocktest.Message("first", blocktest.Epoch+int64(i), 1), blocktest.Message(string(c), blocktest.Epoch+int64(i), float64(i)))
		m.Apply([]machine.Entry{{Index: uint64(i + 1), Term: 1, Data: data}}, make([]any, 1))
	}
	points, _, err := New(3, m, nil, nil).pending(m.Unflushed().Blocks, telemetry.Watermarks{}, blocktest.All("d"), 0)
	var got []float64
	for _, p := range points {
		got = append(got, p.Value)
	}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
}
