package machine

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/telemetry/block"
)

func merge(tb tester, blocks ...[]byte) []byte {
	data, err := block.NewMerger().Merge(nil, blocks)
	if err != nil {
		tb.Fatal(err)
	}
	return data
}

// The blocks include resends, gaps, old epochs and invalid values.
func TestMergedBlocksHaveTheEffectOfSeparateOnes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		merged, separate, at := newRig(t), newRig(t), epoch2026
		var last [4]uint64
		for range rapid.IntRange(1, 8).Draw(t, "entries") {
			var blocks [][]byte
			var want []readings.Result
			for _, origin := range rapid.SliceOfNDistinct(rapid.IntRange(0, 3), 1, 4, rapid.ID).Draw(t, "origins") {
				h := block.Header{Origin: fmt.Sprint("n", origin), Epoch: 2, Seq: last[origin] + 1, Shard: 3}
				messages := storm(t, &at)
				switch rapid.IntRange(0, 9).Draw(t, "fault") {
				case 6:
					h.Seq--
				case 7:
					h.Seq++
				case 8:
					h.Epoch--
				case 9:
					messages = append(messages, message("a", at, math.Inf(1)))
					fallthrough
				default:
					last[origin]++
				}
				data := encode(t, h, messages...)
				blocks, want = append(blocks, data), append(want, separate.entry(data).(readings.Result))
			}
			got := merged.entry(merge(t, blocks...)).([]readings.Result)
			if !slices.EqualFunc(got, want, func(a, b readings.Result) bool {
				return a.Status == b.Status && a.Next == b.Next && slices.Equal(a.Outcomes, b.Outcomes)
			}) {
				t.Fatalf("results %+v, want %+v", got, want)
			}
			if rapid.Bool().Draw(t, "restart") {
				merged.Machine = restoredOn(t, checkpointOf(t, merged.Machine), merged.log)
			}
		}
		if got, want := merged.rowsOf(t), separate.rowsOf(t); !slices.Equal(got, want) || merged.Counts() != separate.Counts() {
			t.Fatalf("rows %q and %+v, want %q and %+v", got, merged.Counts(), want, separate.Counts())
		}
	})
}

func TestCorruptMergedBlockCanBeSentAgain(t *testing.T) {
	r := newRig(t)
	data := merge(t, encode(t, block.Header{Origin: "n0", Epoch: 1, Seq: 1, Shard: 3}, message("a", epoch2026, 1)))
	if _, failed := r.entry(data[:len(data)-1]).(error); !failed {
		t.Error("a truncated entry was accepted")
	}
	if r.entry(data); r.Counts().Applied != 1 {
		t.Errorf("counts after the resend: %+v", r.Counts())
	}
}
