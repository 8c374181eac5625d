package machine

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/shard/device/readings"
)

func TestMarkReaderReturnsTheMarksOfAnyBlockInGrowingFiles(t *testing.T) {
	type spilled struct {
		file   *spillFile
		offset int64
		marks  []readings.Mark
	}
	rng := rand.New(rand.NewPCG(1, 2))
	spills := []*spill{{dir: t.TempDir()}, {dir: t.TempDir()}}
	for _, s := range spills {
		t.Cleanup(s.close)
	}
	var blocks []spilled
	var reader MarkReader
	for index := range 200 {
		marks := make([]readings.Mark, 1+rng.IntN(1<<rng.IntN(16)))
		for i := range marks {
			marks[i].Score = rng.Float32()
		}
		file, offset, err := spills[index/20%2].append(uint64(index), readings.AppendMarks(nil, marks))
		if err != nil {
			t.Fatal(err)
		}
		blocks = append(blocks, spilled{file, offset, marks})
		from := rng.IntN(len(blocks))
		for _, b := range slices.Concat(blocks[index:], blocks[from:min(from+10, index)], blocks[index:]) {
			if got, err := reader.read(b.file, b.offset, len(b.marks)); err != nil || !slices.Equal(got, b.marks) {
				t.Fatalf("with %d blocks, the %d marks at offset %d differ (error: %v)", len(blocks), len(b.marks), b.offset, err)
			}
		}
	}
}
